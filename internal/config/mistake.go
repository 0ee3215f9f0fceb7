package config

import (
	"errors"
	"io/fs"
)

type mistake struct{ error }

func (m mistake) Unwrap() error { return m.error }

// Mistake marks err as the fault of the settings, or of a file that they name.
func Mistake(err error) error { return mistake{err} }

// IsLastingMistake reports whether err is a [Mistake] that another start would repeat. A file that cannot be read, or
// that is empty, may only be waiting for another program.
func IsLastingMistake(err error) bool {
	_, marked := errors.AsType[mistake](err)
	_, unreadable := errors.AsType[*fs.PathError](err)
	return marked && !unreadable && !errors.Is(err, errEmptySecret)
}
