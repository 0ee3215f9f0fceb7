//go:build race

package bufpool

// poison makes Put erase a buffer, so that tests notice a use afterwards.
const poison = true
