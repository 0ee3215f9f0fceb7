package testenv

import "os"

// Compression reports whether the tests are to run with value-compression, and with values that it applies to. The
// variable is that of the setting, so real nodes inherit it.
func Compression() bool { return os.Getenv("RINGCACHE_VALUE_COMPRESSION") == "yes" }
