package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/client"
)

func ping(ctx context.Context, c *client.Conn) error {
	_, err := c.Do(ctx, "PING")
	return err
}

// startRedis starts a redis-server with extra arguments, and waits until it responds.
func (s *subject) startRedis(ctx context.Context, more ...string) error {
	port := freePorts(1)[0]
	if err := s.addRedis(port, more...); err != nil {
		return err
	}
	return s.await(ctx, port, ping)
}

func (s *subject) addRedis(port int, more ...string) error {
	program := subjectRedis
	if s.name == subjectValkey {
		program = subjectValkey
	}
	if err := s.requireProgram(program); err != nil {
		return err
	}
	if s.port == 0 {
		s.port = port
	}
	args := append([]string{"--port", strconv.Itoa(port), "--save", "", "--appendonly", "no", "--dir", s.dir}, more...)
	if err := s.start(program, append(args, s.serverTLSFlags(port)...)...); err != nil {
		return err
	}
	s.ports = append(s.ports, port)
	return nil
}

// redisClusterNodes are three primaries and a replica each.
const redisClusterNodes = 6

func (s *subject) startRedisCluster(ctx context.Context) error {
	if err := s.requireProgram("redis-cli"); err != nil {
		return err
	}
	create := append(s.clientTLSFlags(), "--cluster", "create")
	for i := range redisClusterNodes {
		if err := s.startRedis(ctx, "--cluster-enabled", "yes", "--repl-diskless-sync-delay", "0",
			"--cluster-config-file", fmt.Sprintf("nodes-%d.conf", i)); err != nil {
			return err
		}
		create = append(create, addr(s.loadPort(s.ports[i])))
	}
	create = append(create, "--cluster-replicas", "1", "--cluster-yes")
	if out, err := s.command(ctx, "redis-cli", create...).CombinedOutput(); err != nil {
		return fmt.Errorf("redis-cli: %w\n%s", err, out)
	}
	for _, port := range s.ports {
		if err := s.await(ctx, port, checkRedisCluster); err != nil {
			return err
		}
	}
	return nil
}

// checkRedisCluster returns an error unless the cluster state is ok and, on a replica, the link to the primary is up.
func checkRedisCluster(ctx context.Context, c *client.Conn) error {
	info, err := c.Do(ctx, "CLUSTER", "INFO")
	if err != nil {
		return err
	}
	if !strings.Contains(fmt.Sprint(info), "cluster_state:ok") {
		return errors.New("the cluster is not ok yet")
	}
	if info, err = c.Do(ctx, "INFO", "replication"); err != nil {
		return err
	}
	if strings.Contains(fmt.Sprint(info), "master_link_status:down") {
		return errors.New("a replica is not in sync yet")
	}
	return nil
}

// proxyStores is the number of redis-servers behind twemproxy.
const proxyStores = 3

// proxyConfig follows twemproxy's example configuration, without host ejection.
const proxyConfig = `bench:
  listen: %s
  hash: fnv1a_64
  distribution: ketama
  redis: true
  preconnect: true
  auto_eject_hosts: false
  servers:
`

// startProxy starts twemproxy in front of independent redis-servers.
func (s *subject) startProxy(ctx context.Context) error {
	if err := s.requireProgram("nutcracker"); err != nil {
		return err
	}
	servers := ""
	for i := range proxyStores {
		if err := s.startRedis(ctx); err != nil {
			return err
		}
		servers += fmt.Sprintf("   - %s:1\n", addr(s.ports[i]))
	}
	ports := freePorts(2) // client port and mandatory stats port; chosen last, or a server could take one
	config := fmt.Sprintf(proxyConfig, addr(ports[0])) + servers
	file := filepath.Join(s.dir, "twemproxy.yml")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return err
	}
	s.port = ports[0]
	if err := s.start("nutcracker", "-c", file, "-a", "127.0.0.1", "-s", strconv.Itoa(ports[1]),
		"-p", filepath.Join(s.dir, "twemproxy.pid")); err != nil {
		return err
	}
	return s.await(ctx, s.port, ping)
}

// memcachedMemory is in MB. The default of 64 would cause evictions.
const memcachedMemory = "8192"

// startMemcached starts a memcached with extra arguments, which override the usual ones, and waits until it responds.
func (s *subject) startMemcached(ctx context.Context, more ...string) error {
	if err := s.requireProgram("memcached"); err != nil {
		return err
	}
	s.port = freePorts(1)[0]
	args := []string{"-l", "127.0.0.1", "-p", strconv.Itoa(s.port), "-U", "0", "-m", memcachedMemory, "-c", "12000"}
	if os.Geteuid() == 0 {
		args = append(args, "-u", "nobody") // memcached refuses to run as root
	}
	if err := s.start("memcached", append(args, more...)...); err != nil {
		return err
	}
	s.ports = []int{s.port}
	return poll(ctx, s.port, func(ctx context.Context) error { return queryMemcached(ctx, addr(s.port), "version") })
}

// queryMemcached sends a one-line command and waits for the first line of the reply.
func queryMemcached(ctx context.Context, address, command string) error {
	d := net.Dialer{Timeout: replyTimeout}
	nc, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer nc.Close()
	defer context.AfterFunc(ctx, func() { nc.Close() })()
	if _, err := fmt.Fprintf(nc, "%s\r\n", command); err != nil {
		return err
	}
	_, err = bufio.NewReader(nc).ReadString('\n')
	return err
}

// flush empties the subject. It addresses each server directly, because twemproxy does not support FLUSHALL.
func (s *subject) flush(ctx context.Context) error {
	if s.memcached {
		return queryMemcached(ctx, addr(s.port), "flush_all")
	}
	for _, port := range s.ports {
		_, err := query(ctx, port, "FLUSHALL")
		if refused := (*client.ServerError)(nil); errors.As(err, &refused) && refused.Code() == "READONLY" {
			continue
		}
		if err != nil {
			return fmt.Errorf("FLUSHALL: %w", err)
		}
	}
	return nil
}
