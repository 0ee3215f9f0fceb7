package control

// History says what has run in a data directory.
type History struct {
	HasRun        bool // the node has had a cluster
	HasPeers      bool // see [Dir.HasPeers]
	BeganTakeover bool // see [Dir.BeganTakeover]
	WatchedFiles  bool // see [Dir.SetWatchesFiles]
}

// HistoryOf reads a data directory without changing or locking it. The directory need not exist.
func HistoryOf(path string) (History, error) {
	d, cs := &Dir{path: path}, new(clusterState)
	if _, err := d.read(clusterFile, cs); err != nil {
		return History{}, err
	}
	d.cluster.Store(cs)
	_, err := d.read(nodeFile, &d.node)
	return History{HasRun: cs.ID != "", HasPeers: d.HasPeers(), BeganTakeover: d.node.Takeover, WatchedFiles: d.node.WatchesFiles}, err
}

// SetWatchesFiles records whether this start has noted Redis's files, so that the next one can tell which are new. An
// older version drops that record. It must precede [Start].
func (d *Dir) SetWatchesFiles(watches bool) error {
	if d.node.WatchesFiles == watches {
		return nil
	}
	d.node.WatchesFiles = watches
	return d.write(nodeFile, d.node)
}
