//go:build !linux

package backup

import "os"

func punchHole(*os.File, int64, int64) {}
