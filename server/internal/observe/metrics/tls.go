package metrics

func tlsFamilies() []family {
	return []family{
		gauges("tls_certificate_expiry_timestamp_seconds", "Unix time of the first expiry among the loaded certificates, by role: server, client or ca.", []string{"role"}, func(s *Snapshot, add adder) {
			for _, c := range s.TLS.Certificates {
				add(float64(c.NotAfter.Unix()), c.Role)
			}
		}),
		gauge("tls_reload_failing", "1 if the certificate files are invalid, so that the previous certificates stay in use.", func(s *Snapshot) float64 { return boolValue(s.TLS.ReloadError != "") }),
		gauge("tls_handshakes_pending", "Client TLS handshakes in progress.", func(s *Snapshot) int64 { return s.TLS.Handshakes.Pending }),
		counters("tls_handshakes_total", "Client TLS handshakes by result: completed, failed, timeout, or evicted because too many were pending.", []string{"result"}, func(s *Snapshot, add adder) {
			h := &s.TLS.Handshakes
			add(float64(h.Completed), "completed")
			add(float64(h.Failed), "failed")
			add(float64(h.TimedOut), "timeout")
			add(float64(h.Evicted), "evicted")
		}),
	}
}
