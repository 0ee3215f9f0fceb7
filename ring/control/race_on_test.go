//go:build race

package control

const raceFactor, syncingFactor = 2, 10
