apiVersion: v2
name: ringcache
description: A Redis-compatible cache cluster that forms, scales and fails over without an operator
type: application
version: 0.5.0-dev
appVersion: 0.5.0-dev
kubeVersion: ">=1.27.0-0"
home: https://github.com/ringcache/ringcache
keywords: [cache, redis, cluster]
