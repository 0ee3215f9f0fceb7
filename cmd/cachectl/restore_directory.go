package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

const (
	maxListedFiles      = 100    // named in an error
	maxDirectoryEntries = 20_000 // read for that; above maxKeep
)

// refuseDirectory returns an error that lists the files of path, if that is a directory. The container image has no
// other program that could show the names of backups.
func refuseDirectory(path string) error {
	if !isDirectory(path) {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	entries, _ := dir.Readdir(maxDirectoryEntries) // a partial list helps too
	slices.SortFunc(entries, func(a, b os.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	var files []string
	for _, f := range entries {
		if !f.IsDir() && len(files) < maxListedFiles {
			files = append(files, fmt.Sprintf("%s (%s)", f.Name(), bytesText(f.Size())))
		}
	}
	if len(files) == 0 {
		return fmt.Errorf("%s is a directory without files", path)
	}
	return fmt.Errorf("%s is a directory; name one of its files, newest first: %s", path, strings.Join(files, ", "))
}

func isDirectory(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}
