package tlsconf

import (
	"cmp"
	"crypto/tls"
	"errors"
	"slices"
	"strings"
)

// suiteNames maps the offered TLS 1.2 suites, which all have forward secrecy and authenticated encryption, to their
// OpenSSL names and the groups that contain them. The groups must be complete, or an exclusion would be ignored.
var suiteNames = map[uint16]string{
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256:       "ECDHE-ECDSA-AES128-GCM-SHA256 ECDSA aECDSA AES AES128 AESGCM",
	tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384:       "ECDHE-ECDSA-AES256-GCM-SHA384 ECDSA aECDSA AES AES256 AESGCM",
	tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: "ECDHE-ECDSA-CHACHA20-POLY1305 ECDSA aECDSA CHACHA20",
	tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256:         "ECDHE-RSA-AES128-GCM-SHA256 aRSA AES AES128 AESGCM",
	tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384:         "ECDHE-RSA-AES256-GCM-SHA384 aRSA AES AES256 AESGCM",
	tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256:   "ECDHE-RSA-CHACHA20-POLY1305 aRSA CHACHA20",
}

// everySuite lists the OpenSSL groups that contain all of suiteNames.
const everySuite = "ALL DEFAULT HIGH TLSv1.2 ECDH ECDHE EECDH kECDHE kEECDH"

func baseConfig(protocols, ciphers string) (*tls.Config, error) {
	var versions []uint16
	for word := range strings.FieldsSeq(strings.ToLower(cmp.Or(protocols, "TLSv1.2 TLSv1.3"))) {
		switch word {
		case "tlsv1", "tlsv1.1": // never offered
		case "tlsv1.2":
			versions = append(versions, tls.VersionTLS12)
		case "tlsv1.3":
			versions = append(versions, tls.VersionTLS13)
		default:
			return nil, errors.New("tls-protocols: expected TLSv1.2, TLSv1.3, or both with a space between them")
		}
	}
	if len(versions) == 0 {
		return nil, errors.New("tls-protocols: include TLSv1.2 or TLSv1.3, because older versions are not supported")
	}
	suites, err := parseCiphers(cmp.Or(ciphers, "DEFAULT"))
	conf := &tls.Config{MinVersion: tls.VersionTLS12, MaxVersion: slices.Max(versions), CipherSuites: suites, DynamicRecordSizingDisabled: true}
	conf.MinVersion = slices.Min(versions)
	return conf, err
}

// parseCiphers evaluates an OpenSSL cipher list. As there, unknown names match nothing. crypto/tls decides the order.
func parseCiphers(list string) (suites []uint16, err error) {
	terms := strings.FieldsFunc(strings.ReplaceAll(list, "@", ":@"), func(r rune) bool { return strings.ContainsRune(":,; ", r) })
	for _, term := range terms {
		if term[0] == '@' && !slices.Contains([]string{"@STRENGTH", "@SECLEVEL=0", "@SECLEVEL=1"}, term) {
			return nil, errors.New("tls-ciphers: security levels above 1 cannot be enforced: remove the @ term")
		}
	}
	for id, names := range suiteNames {
		if selects(terms, strings.Fields(names+" "+everySuite+" "+tls.CipherSuiteName(id))) {
			suites = append(suites, id)
		}
	}
	if len(suites) == 0 {
		return nil, errors.New("tls-ciphers selects no supported cipher: include ECDHE+AESGCM or ECDHE+CHACHA20")
	}
	slices.Sort(suites)
	return suites, nil
}

// selects reports whether the terms of a cipher list select the suite that has these names.
func selects(terms, names []string) (selected bool) {
	for _, term := range terms {
		parts := strings.Split(strings.TrimLeft(term, "!-+"), "+")
		if slices.ContainsFunc(parts, func(p string) bool { return !slices.Contains(names, p) }) {
			continue
		}
		switch term[0] {
		case '!':
			return false
		case '+': // only reorders
		default:
			selected = term[0] != '-'
		}
	}
	return selected
}
