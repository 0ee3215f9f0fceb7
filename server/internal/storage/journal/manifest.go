package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// Version is the newest format that this package reads. A journal has it only if it has compressed blocks.
const Version = 2

// plainVersion is the format of all other journals.
const plainVersion = 1

const (
	manifestName, manifestTemp = "MANIFEST", "MANIFEST.new"
	// Every version of a manifest starts and ends with these lines. The checksum covers all bytes before its line.
	manifestHead, manifestTail = "ringcache journal %d\n", "crc32c %08x\n"
	manifestTailBytes          = len("crc32c 01234567\n")
	// maxManifest limits a manifest in bytes. That is enough for segments of over ten terabytes.
	maxManifest = 16 << 20
	// maxIncarnations limits manifest.Incarnations, which grows while a node restarts without being admitted.
	maxIncarnations = 64
)

// ErrNewerFormat means that a later release has written the journal.
var ErrNewerFormat = errors.New("the journal has a newer format")

// ErrDamaged is wrapped by the errors for data that was synced, and is now missing or wrong.
var ErrDamaged = errors.New("the journal is damaged")

var errNoManifest = fmt.Errorf("%w: %s is missing", ErrDamaged, manifestName)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// manifest lists the segments that form the journal. Other segments are garbage. It is replaced atomically.
type manifest struct {
	Node         string     `json:"node"`
	Incarnations []uint64   `json:"incarnations"` // see Stored.Incarnations
	Segments     []segment  `json:"segments"`     // the first starts with a snapshot
	Checkpoint   checkpoint `json:"checkpoint,omitzero"`
}

type segment struct {
	Number uint64 `json:"number"`
	// Salt seeds the checksums of its blocks, so that neither a stored value nor stale disk space can pass for one.
	Salt uint32 `json:"salt"`
	// Bytes are known to be synced. In all segments but the last, that is the whole content.
	Bytes int64 `json:"bytes"`
	// Compressed is set before its first compressed block is written.
	Compressed bool `json:"compressed,omitempty"`
}

const segmentPattern = "%012d.segment"

func (s *segment) name() string { return fmt.Sprintf(segmentPattern, s.Number) }

func segmentNumber(name string) (number uint64, ok bool) {
	_, err := fmt.Sscanf(name, segmentPattern, &number)
	return number, err == nil && name == fmt.Sprintf(segmentPattern, number)
}

func isSegment(name string) bool {
	_, ok := segmentNumber(name)
	return ok
}

// segmentsAmong returns the segments that are named, in order, with only their numbers.
func segmentsAmong(names []string) (found []segment) {
	for _, name := range slices.Sorted(slices.Values(names)) {
		if number, ok := segmentNumber(name); ok {
			found = append(found, segment{Number: number})
		}
	}
	return found
}

// addIncarnation keeps the first, which is the one that the cluster map is known to have had, and the latest.
func (m *manifest) addIncarnation(incarnation uint64) {
	if len(m.Incarnations) >= maxIncarnations {
		m.Incarnations = slices.Delete(m.Incarnations, 1, 2)
	}
	m.Incarnations = append(m.Incarnations, incarnation)
}

func anyCompressed(segments []segment) bool {
	return slices.ContainsFunc(segments, func(s segment) bool { return s.Compressed })
}

// version returns the oldest format that can describe the journal.
func (m *manifest) version() int {
	if anyCompressed(m.Segments) {
		return Version
	}
	return plainVersion
}

func (m *manifest) encode() ([]byte, error) {
	body, err := json.Marshal(m)
	p := append(append(fmt.Appendf(nil, manifestHead, m.version()), body...), '\n')
	return fmt.Appendf(p, manifestTail, crc32.Checksum(p, castagnoli)), err
}

func parseManifest(p []byte) (m manifest, err error) {
	end := max(0, len(p)-manifestTailBytes)
	if string(p[end:]) != fmt.Sprintf(manifestTail, crc32.Checksum(p[:end], castagnoli)) {
		return m, fmt.Errorf("%w: %s has a wrong checksum", ErrDamaged, manifestName)
	}
	version := 0
	head, body, _ := bytes.Cut(p[:end], []byte("\n"))
	if _, err := fmt.Sscanf(string(head)+"\n", manifestHead, &version); err == nil && version > Version {
		return m, fmt.Errorf("%w: version %d, and this release reads up to version %d", ErrNewerFormat, version, Version)
	}
	if version < plainVersion || json.Unmarshal(body, &m) != nil || len(m.Segments) == 0 || len(m.Incarnations) > maxIncarnations ||
		slices.ContainsFunc(m.Segments, func(s segment) bool { return s.Bytes < 0 }) {
		return manifest{}, fmt.Errorf("%w: %s is malformed", ErrDamaged, manifestName)
	}
	return m, nil
}

func readManifest(dir FS) (manifest, error) {
	f, err := dir.Open(manifestName)
	if err != nil {
		return manifest{}, err
	}
	defer f.Close()
	p, err := io.ReadAll(io.NewSectionReader(f, 0, maxManifest))
	if err != nil {
		return manifest{}, err
	}
	return parseManifest(p)
}

func (m *manifest) write(dir FS) error {
	p, err := m.encode()
	if err != nil {
		return err
	}
	f, err := dir.Create(manifestTemp)
	if err != nil {
		return err
	}
	if _, err = f.Write(p); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	// The first sync keeps a crash from leaving the new manifest without its segments.
	if err := dir.Sync(); err != nil {
		return err
	}
	if err := dir.Rename(manifestTemp, manifestName); err != nil {
		return err
	}
	return dir.Sync()
}
