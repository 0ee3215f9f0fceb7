package dashboard

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"path"
	"time"
)

//go:embed static
var static embed.FS

// contentTypes replaces package mime, whose results depend on the host's configuration.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// staticFiles returns a handler for each embedded file, by URL pattern. The files are public and need no login.
func staticFiles() map[string]http.Handler {
	entries, _ := static.ReadDir("static") // reading an embedded directory cannot fail
	files := map[string]http.Handler{}
	for _, entry := range entries {
		name := entry.Name()
		body, _ := static.ReadFile("static/" + name)
		kind, tag := contentTypes[path.Ext(name)], fmt.Sprintf(`"%.12x"`, sha256.Sum256(body))
		if name == "index.html" {
			name = "{$}"
		}
		files[name] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", kind)
			w.Header().Set("ETag", tag)
			w.Header().Set("Cache-Control", "no-cache") // after an upgrade, the browser must not mix old and new files
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
		})
	}
	return files
}
