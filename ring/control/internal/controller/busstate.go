package controller

// BusState is a node's step in the rotations of the cluster secret, the CA and tls-cluster. Its fields are those of
// client.BusStatus. Lists are separated by spaces, which keeps the type comparable.
type BusState struct {
	Secrets string `json:"secrets,omitempty"`
	TLS     string `json:"tls,omitempty"`
	CAs     string `json:"cas,omitempty"`
	Issuer  string `json:"issuer,omitempty"`
	Error   string `json:"error,omitempty"`

	WaitingFor string `json:"waiting_for,omitempty"`
}

// maxBusStateText limits each field of a BusState in a View, in bytes.
const maxBusStateText = 300

func (s BusState) clipped() BusState {
	for _, text := range []*string{&s.Secrets, &s.TLS, &s.CAs, &s.Issuer, &s.Error, &s.WaitingFor} {
		*text = (*text)[:min(len(*text), maxBusStateText)]
	}
	return s
}
