//go:build !race

package control

const raceFactor, syncingFactor = 1, 1
