package config

import (
	"os"
	"regexp"
)

// urlCredentials is greedy, because the password of a mistyped URL may contain any character.
var urlCredentials = regexp.MustCompile(`(?s)://(.*)@`)

// HideURLArgs masks the credentials of URLs in the process list where the OS allows. Call it after HideArgs.
func HideURLArgs() {
	for _, arg := range os.Args {
		if m := urlCredentials.FindStringSubmatch(arg); m != nil {
			overwrite(m[1])
		}
	}
}

// WithoutURLCredentials removes the user and password of URLs from a message.
func WithoutURLCredentials(text string) string {
	return urlCredentials.ReplaceAllString(text, "://...@")
}
