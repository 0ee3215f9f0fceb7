package stats

import "time"

// TLS is the state of one node's TLS port and certificates.
type TLS struct {
	Port         int
	Certificates []Certificate
	ReloadError  string // why the files on disk are not in use, or ""
	Handshakes   Handshakes
}

// Certificate describes the certificates of one role.
type Certificate struct {
	Role     string // server, client or ca
	Serial   string
	NotAfter time.Time // the first expiry
}

// Handshakes counts the TLS handshakes of clients by their state. They are never reset.
type Handshakes struct {
	Pending, Completed, Failed, TimedOut, Evicted int64
}
