package main

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring/control"
)

// cutOwnName drops a leading "cached", as in `docker run IMAGE cached ARGS`, where the entry point is cached already.
func cutOwnName(args []string) []string {
	if len(args) > 1 && filepath.Base(args[1]) == "cached" {
		return args[1:]
	}
	return args
}

// keepImageDir keeps a node from losing its identity and keys to the dir of a config file. Images up to 0.3.0 ignored
// that line, so a node whose data is in the image's default directory goes on ignoring it.
func keepImageDir(cfg *config.Config, args []string, getenv func(string) string) {
	usual := getenv("RINGCACHE_DEFAULT_DIR")
	isDirFlag := func(arg string) bool { return arg == "--dir" || strings.HasPrefix(arg, "--dir=") }
	hasFile := cfg.File != "" || cfg.ReadStdin
	fromFile := hasFile && getenv("RINGCACHE_DIR") == "" && !slices.ContainsFunc(args, isDirFlag)
	isMember := func(dir string) bool {
		cluster, err := control.ClusterOf(dir)
		return err == nil && cluster != ""
	}
	if usual == "" || !fromFile {
		return
	}
	if isMember(usual) && !isMember(cfg.DataDir()) {
		cfg.Notes = append(cfg.Notes, config.Note{Level: slog.LevelWarn, Text: fmt.Sprintf(
			"this node's data is in %s, so it ignores the config file's dir %s: remove that line, or pass --dir %[2]s to start a new, empty node",
			usual, cfg.DataDir())})
		cfg.Dir = usual
	}
}
