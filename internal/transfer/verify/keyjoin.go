package verify

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"math"
	"os"
	"slices"
)

const (
	partitions = 128      // so that a billion source keys need 63 MB of memory
	spillBytes = 64 << 10 // from which a partition's buffer moves to a temporary file
)

// keyJoin finds the target's keys that the source lacks, with a partitioned hash join. It never asks the source, which
// may be a pipe. A source key takes 8 bytes of temporary storage, and a target key its name.
type keyJoin struct {
	seed       maphash.Seed
	spillBytes int
	parts      [partitions]partition
}

// partition holds the hashes of source keys, followed by target keys as database, length and name.
type partition struct {
	sourceKeys, targetKeys int
	file                   *os.File // the older bytes; nil until needed
	buffer                 []byte
}

func newKeyJoin() *keyJoin { return &keyJoin{seed: maphash.MakeSeed(), spillBytes: spillBytes} }

func (j *keyJoin) hash(db int, key string) uint64 {
	return maphash.Comparable(j.seed, [2]uint64{uint64(db), maphash.String(j.seed, key)})
}

// addSource must not be called after addTarget.
func (j *keyJoin) addSource(db int, key string) error {
	hash := j.hash(db, key)
	p := &j.parts[hash%partitions]
	p.sourceKeys++
	p.buffer = binary.LittleEndian.AppendUint64(p.buffer, hash)
	return j.spill(p)
}

func (j *keyJoin) addTarget(db int, key string) error {
	p := &j.parts[j.hash(db, key)%partitions]
	p.targetKeys++
	p.buffer = binary.AppendUvarint(binary.AppendUvarint(p.buffer, uint64(db)), uint64(len(key)))
	p.buffer = append(p.buffer, key...)
	return j.spill(p)
}

func (j *keyJoin) spill(p *partition) (err error) {
	if len(p.buffer) < j.spillBytes {
		return nil
	}
	if p.file == nil {
		if p.file, err = os.CreateTemp("", "cachectl-verify-"); err != nil {
			return storageError(err)
		}
		_ = os.Remove(p.file.Name()) // leaves nothing behind after a kill; close tries again
	}
	if _, err := p.file.Write(p.buffer); err != nil {
		return storageError(err)
	}
	p.buffer = nil
	return nil
}

// CheckStorage fails if the search for extra keys among that many may need temporary files, and cannot create them.
func CheckStorage(keys int64) error {
	const longKeyBytes = 256
	if keys < partitions*spillBytes/longKeyBytes {
		return nil
	}
	f, err := os.CreateTemp("", "cachectl-verify-")
	if err != nil {
		return storageError(err)
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

func storageError(err error) error {
	return fmt.Errorf("temporary list of keys (TMPDIR selects its directory): %w", err)
}

// eachExtra calls fn for each key that only the target has.
func (j *keyJoin) eachExtra(fn func(db int, key string) error) error {
	for i := range j.parts {
		if err := j.join(&j.parts[i], fn); err != nil {
			return err
		}
	}
	return nil
}

func (j *keyJoin) join(p *partition, fn func(db int, key string) error) error {
	var all io.Reader = bytes.NewReader(p.buffer)
	if p.file != nil {
		all = io.MultiReader(io.NewSectionReader(p.file, 0, math.MaxInt64), all)
	}
	in, hashes := bufio.NewReader(all), make([]uint64, p.sourceKeys)
	for chunk := range slices.Chunk(hashes, spillBytes) { // binary.Read allocates a copy
		if err := binary.Read(in, binary.LittleEndian, chunk); err != nil {
			return storageError(err)
		}
	}
	slices.Sort(hashes)
	for range p.targetKeys {
		db, key, err := readKey(in)
		if err != nil {
			return storageError(err)
		}
		if _, found := slices.BinarySearch(hashes, j.hash(db, key)); found {
			continue
		}
		if err := fn(db, key); err != nil {
			return err
		}
	}
	return nil
}

func readKey(in *bufio.Reader) (db int, key string, err error) {
	number, numberErr := binary.ReadUvarint(in)
	length, lengthErr := binary.ReadUvarint(in)
	if err := errors.Join(numberErr, lengthErr); err != nil {
		return 0, "", err
	}
	name := make([]byte, length)
	_, err = io.ReadFull(in, name)
	return int(number), string(name), err
}

func (j *keyJoin) close() {
	for _, p := range &j.parts {
		if p.file != nil {
			p.file.Close()
			_ = os.Remove(p.file.Name())
		}
	}
}
