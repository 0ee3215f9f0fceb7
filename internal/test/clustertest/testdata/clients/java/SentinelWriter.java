import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.masterreplica.MasterReplica;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.List;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import org.redisson.Redisson;
import org.redisson.config.Config;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisSentinelClient;

/** Writes through Sentinel: SentinelWriter jedis|lettuce|redisson default|tuned KEY SENTINEL...; see sentinelWriter. */
public class SentinelWriter {
  static Consumer<String> jedis(boolean tuned, String key, List<String> sentinels) {
    var builder = RedisSentinelClient.builder()
        .masterName("mymaster")
        .sentinels(sentinels.stream().map(HostAndPort::from).collect(Collectors.toSet()));
    if (tuned) builder.clientConfig(DefaultJedisClientConfig.builder().socketTimeoutMillis(6000).build());
    var client = builder.build();
    return id -> client.rpush(key, id);
  }

  static Consumer<String> lettuce(boolean tuned, String key, List<String> sentinels) {
    var uri = RedisURI.create("redis-sentinel://" + String.join(",", sentinels) + (tuned ? "?timeout=6s" : "") + "#mymaster");
    var client = RedisClient.create();
    var commands = (tuned ? MasterReplica.connect(client, StringCodec.UTF8, uri) : client.connect(uri)).sync();
    return id -> commands.rpush(key, id);
  }

  static Consumer<String> redisson(boolean tuned, String key, List<String> sentinels) {
    var config = new Config();
    var servers = config.useSentinelServers().setMasterName("mymaster");
    sentinels.forEach(address -> servers.addSentinelAddress("redis://" + address));
    if (tuned) servers.setTimeout(6000);
    return Redisson.create(config).<String>getList(key, org.redisson.client.codec.StringCodec.INSTANCE)::add;
  }

  public static void main(String[] args) throws IOException {
    var tuned = args[1].equals("tuned");
    var sentinels = List.of(args).subList(3, args.length);
    var write = switch (args[0]) {
      case "jedis" -> jedis(tuned, args[2], sentinels);
      case "lettuce" -> lettuce(tuned, args[2], sentinels);
      case "redisson" -> redisson(tuned, args[2], sentinels);
      default -> throw new IllegalArgumentException(args[0]);
    };
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String id; (id = input.readLine()) != null; ) {
      try {
        write.accept(id);
        System.out.println("ok");
      } catch (RuntimeException e) {
        System.out.println("error " + e.toString().replace('\n', ' '));
      }
    }
    System.exit(0);
  }
}
