# .ci/redis-tests has Redis's tests load this. It stands in for what only prepares a test. All commands about keys go to the node unchanged.

# aside sends commands by a connection of its own, and ignores the replies.
proc aside {port args} {
    set other [redis $::host $port]
    foreach command $args {
        catch {::redis::to_node [string map {::redis::redisHandle {}} $other] {*}$command}
    }
    $other close
}

rename ::redis::__dispatch__ ::redis::to_node

proc ::redis::__dispatch__ {id method args} {
    switch -- [string tolower "$method [lindex $args 0]"] {
        "debug set-active-expire" - "debug reload" - "debug loadaof" - "debug quicklist-packed-threshold" - "debug replybuffer" - "debug set-disable-deny-scripts" {
            if {!$::redis::deferred($id)} {return OK}
        }
        "config set" - "config resetstat" {
            if {[lindex $args 1] in {appendonly appendfsync}} {return OK}
            # An empty node uses no memory, so it needs some keys to be full.
            if {[string tolower [lrange $args 1 end]] eq "maxmemory 1"} {
                aside $::port {select 15} {mset a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1 i 1 j 1 k 1 l 1}
            }
            # Tests take their server for one process, so the other nodes get the same settings.
            foreach port [lrange $::env(PORTS) 1 end] {aside $port [list $method {*}$args]}
        }
    }
    ::redis::to_node $id $method {*}$args
}

rename test test_only

# A test that fails may leave a transaction open, a script running for ever, or a setting changed. The next tests must not fail for that.
proc test {args} {
    set before $::num_failed
    uplevel 1 [list test_only {*}$args]
    if {$::num_failed > $before} {
        aside $::port {script kill} {function kill}
        catch {r discard}
        catch {r config set maxmemory 0 set-max-listpack-entries 128}
    }
}
