<?php
// What phpredis finds in a cache: phpredis.php cluster|plain HOST PORT prints {"size", "lists", "read"}; see TestClientLibraries.
[, $mode, $host, $port] = $argv;
$lists = [[], []];
$size = $read = 0;
if ($mode === 'cluster') {
    $client = new RedisCluster(null, ["$host:$port"]);
    $client->setOption(Redis::OPT_SCAN, Redis::SCAN_RETRY);
    foreach ($client->_masters() as $node) {
        $size += $client->dbSize($node);
        for ($at = null; $keys = $client->scan($at, $node, '*', 50);) {
            array_push($lists[1], ...$keys);
        }
    }
} else {
    $client = new Redis();
    $client->connect($host, (int) $port);
    $client->setOption(Redis::OPT_SCAN, Redis::SCAN_RETRY);
    $size = $client->dbSize();
    for ($at = null; $keys = $client->scan($at, '*', 50);) {
        array_push($lists[1], ...$keys);
    }
}
$lists[0] = $client->keys('*');
foreach ($lists[0] as $key) {
    $read += $client->get($key) === $key;
}
echo json_encode(['size' => $size, 'lists' => $lists, 'read' => $read]), "\n";
