package client

// BusStatus shows how a node secures the cluster bus, and so its step in a rotation.
type BusStatus struct {
	// Secrets has a label for each accepted cluster secret, or "none". The node proves the first. Labels are comparable
	// within one cluster, and cannot be computed without a random key that only its nodes have.
	Secrets []string `json:"secrets"`
	TLS     string   `json:"tls_cluster"`      // no, optional or yes
	CAs     []string `json:"cas,omitempty"`    // the start of the SHA-256 fingerprint of each trusted CA
	Issuer  string   `json:"issuer,omitempty"` // the entry of CAs that the node's certificate chains to
	Error   string   `json:"error,omitempty"`  // a file that cannot be reloaded, or a recently rejected certificate

	// WaitingFor says what keeps the node from completing a CA rotation. Until then it also trusts the previous CA.
	WaitingFor string `json:"waiting_for,omitempty"`
}
