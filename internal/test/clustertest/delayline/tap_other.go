//go:build !linux

package delayline

import (
	"errors"
	"os"
)

func openTAP(string) (*os.File, error) { return nil, errors.ErrUnsupported }
