package client

import (
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
)

func TestParseURL(t *testing.T) {
	for text, want := range map[string]URL{
		"redis://h":                      {Addr: "h:6379"},
		"rediss://app@h:1/":              {Addr: "h:1", User: "app", TLS: true},
		"redis://:pw@[::1]:7000/3":       {Addr: "[::1]:7000", Password: "pw", DB: 3},
		"REDISS://a%3Ab:p%2F%40%23@h:70": {Addr: "h:70", User: "a:b", Password: "p/@#", TLS: true},
	} {
		if got, err := ParseURL(text); err != nil || got != want {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{
		"", "h:1", "http://h", "redis://", "redis://:1", "redis://h:0", "redis://h:65536", "redis://h/-1", "redis://h/1/2", "redis://unix:1",
		"redis://h?ssl=true", "redis://u:12/34@h", "redis://u:12#34@h", "redis://u:%zz@h", "redis://" + strings.Repeat("h", maxURL),
	} {
		if got, err := ParseURL(text); !errors.Is(err, errURL) {
			t.Errorf("%.40s: %+v, %v", text, got, err)
		}
	}
}

func FuzzParseURL(f *testing.F) {
	f.Add("rediss://u:p%40@[::1]:7000/2")
	f.Fuzz(func(t *testing.T, text string) {
		u, err := ParseURL(text)
		if err != nil {
			if err.Error() != errURL.Error() {
				t.Errorf("the error depends on the input: %v", err)
			}
		} else if host, _, _ := net.SplitHostPort(u.Addr); host == "" || u.DB < 0 {
			t.Errorf("%+v", u)
		}
	})
}

func TestApplyURLs(t *testing.T) {
	o := CacheOptions{Password: "option"}
	bare, err := o.applyURLs([]string{"a:1", "rediss://app:url@b:2/3", "rediss://app:url@c:3/3"})
	if err != nil || !slices.Equal(bare, []string{"a:1", "b:2", "c:3"}) || o.User != "app" || o.Password != "option" || o.DB != 3 || o.TLSConfig == nil {
		t.Errorf("%v, %+v, %v", bare, o, err)
	}
	if _, err := o.applyURLs([]string{"redis://a"}); err != nil || o.TLSConfig == nil {
		t.Errorf("redis:// must not turn TLS off: %v", err)
	}
	if _, err := o.applyURLs([]string{"rediss://a", "redis://b"}); err == nil {
		t.Error("mixed schemes were accepted")
	}
}
