# compose.sentinel.yaml selects among these by SENTINEL_TLS, because Compose cannot compare the value of a variable.
services:
  26379-tls-no: {environment: {RINGCACHE_SENTINEL_PORT: "26379"}}
  26380-tls-no: {environment: {RINGCACHE_SENTINEL_PORT: "26380"}}
  26381-tls-no: {environment: {RINGCACHE_SENTINEL_PORT: "26381"}}
  26379-tls-yes: {environment: {RINGCACHE_SENTINEL_TLS_PORT: "26379"}}
  26380-tls-yes: {environment: {RINGCACHE_SENTINEL_TLS_PORT: "26380"}}
  26381-tls-yes: {environment: {RINGCACHE_SENTINEL_TLS_PORT: "26381"}}
