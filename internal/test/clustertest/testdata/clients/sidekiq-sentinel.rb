# Enqueues and runs jobs through Sentinel: sidekiq-sentinel.rb default|tuned QUEUE SENTINEL...; see sentinelWriter.
# It starts Sidekiq's own command line, which loads this file as the application.
require "sidekiq/cli"

unless defined?(Job)
  class Job
    include Sidekiq::Worker

    def perform(id)
      $stdout.write("ran #{id}\n")
    end
  end

  _options, queue, *addresses = ARGV
  sentinels = addresses.map { |address| address.split(":") }.map { |host, port| { host: host, port: port.to_i } }
  $stdout.sync = true
  Redis.silence_deprecations = true
  Sidekiq.logger = Sidekiq::Logger.new($stderr, level: :warn)
  Sidekiq.configure_server do |config|
    config.redis = { url: "redis://mymaster", sentinels: sentinels, role: :master }
    config.on(:startup) do
      Thread.new do
        $stdin.each_line do |line|
          Job.set(queue: queue).perform_async(line.strip)
          $stdout.write("ok\n")
        rescue StandardError => e
          $stdout.write("error #{e.inspect.tr("\n", " ")}\n")
        end
        exit!(0)
      end
    end
  end

  cli = Sidekiq::CLI.instance
  cli.parse(["--require", File.expand_path(__FILE__), "--queue", queue, "--environment", "production"])
  cli.run
end
