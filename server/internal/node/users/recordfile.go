package users

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strings"
)

// The record file holds the lines that the node has last read from its files:
//
//	ringcache-user-files 1 SHA256-OF-THE-REST
//	CLUSTER-ID
//	RECORD
const (
	recordFile   = "user-files"
	recordHeader = "ringcache-user-files 1 %x\n"
)

func encodeRecordFile(cluster string, r record) string {
	body := cluster + "\n" + r.encode(nil)
	return fmt.Sprintf(recordHeader, sha256.Sum256([]byte(body))) + body
}

func decodeRecordFile(text string) (cluster string, r record, err error) {
	_, body, _ := strings.Cut(text, "\n")
	cluster, rows, _ := strings.Cut(body, "\n")
	if r, err = decodeRecord(rows, nil); err != nil || encodeRecordFile(cluster, r) != text {
		return "", record{}, errDamaged
	}
	return cluster, r, nil
}

// restoreLocal sets s.local from f and the record file.
func (s *Service) restoreLocal(f *files) {
	author := fmt.Sprintf("%.6x.%.8s", sha256.Sum256([]byte(s.opt.NodeID)), rand.Text())
	l := &local{files: f, author: author, joining: s.opt.ClusterID() == ""}
	if s.saved != nil && !s.opt.Restarted {
		l.known = s.saved.version
	}
	text, err := readFile(s.dataPath(recordFile))
	if err == nil {
		s.recorded = text
		l.cluster, l.read, err = decodeRecordFile(text)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.joining = true
		s.opt.Log.Error("cannot tell what has changed in this node's files, so they count as those of a new node",
			"file", s.dataPath(recordFile), "err", err)
	}
	s.local.Store(l)
}

// setLocal puts l into effect, and stores its record. The caller must hold fileOps.
func (s *Service) setLocal(l local) error {
	old := s.local.Swap(&l)
	changed := old.cluster != l.cluster || !old.read.equal(l.read)
	if changed || !maps.Equal(old.files.rules, l.files.rules) {
		s.install()
	}
	read := l.read.clone()
	if l.files.password != "" && s.stored.Load().Version() == 0 {
		read.lines[passwordLine] = line{initial: true} // a cluster without users has no need to store a hash
	}
	text := encodeRecordFile(l.cluster, read)
	if text == s.recorded {
		return nil
	}
	s.recorded = text
	if err := s.writeFile(s.dataPath(recordFile), text); err != nil {
		s.recorded = ""
		if cause, ok := errors.AsType[*fs.PathError](err); ok {
			err = cause.Err // the name of the temporary file would make each retry a new warning
		}
		return fmt.Errorf("cannot write %s: %w", s.dataPath(recordFile), err)
	}
	return nil
}
