package main

func shareLogs(watched) (stop func()) { return func() {} }
