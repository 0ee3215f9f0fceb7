//go:build !linux

package main

import (
	"context"
	"errors"
	"syscall"
	"time"
)

func newNamespaces() *syscall.SysProcAttr { return nil }

func (launcher) delayLoopback(context.Context, time.Duration) error { return errors.ErrUnsupported }
