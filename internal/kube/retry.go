package kube

import (
	"context"
	"errors"
	"time"
)

// The API server gets at most 17 s in all. The Helm chart's grace period allows for that.
const (
	maxAttempts    = 3
	attemptTimeout = 5 * time.Second
	retryDelay     = time.Second
)

// Retry calls ask after the delay, with a timeout, and repeats it a few times while it fails with ErrUnavailable.
func Retry[T any](ctx context.Context, delay time.Duration, ask func(context.Context) (T, error)) (result T, err error) {
	for range maxAttempts {
		select {
		case <-ctx.Done():
			return result, ctx.Err()
		case <-time.After(delay):
		}
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		result, err = ask(attempt)
		cancel()
		if !errors.Is(err, ErrUnavailable) {
			break
		}
		delay = retryDelay
	}
	return result, err
}
