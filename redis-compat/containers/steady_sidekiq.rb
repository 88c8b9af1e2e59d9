# A client for stateful_set_test.py, with the defaults of Sidekiq: it enqueues jobs one after the other, and runs them.

require "sidekiq/api"
require "sidekiq/cli"
require "sidekiq/launcher"
require "timeout"

Redis.silence_deprecations = true

class Count
  include Sidekiq::Worker
  sidekiq_options retry: false

  DONE = Queue.new

  def perform
    Sidekiq.redis { |connection| connection.incr("sidekiq") }
    DONE << true
  end
end

def report(error) = puts("#{Time.now.to_f} #{error.message}")

Sidekiq.logger.level = Logger::FATAL
Sidekiq.redis = { url: ARGV[0], size: 12 }
Sidekiq.error_handlers.replace([->(error, _) { report(error) }])
launcher = Sidekiq::Launcher.new(Sidekiq.options.merge(queues: ["default"], concurrency: 2))
launcher.run
done = 0
until IO.select([$stdin], nil, nil, 0.01)
  begin
    enqueued = Time.now.to_f
    Count.perform_async
    Timeout.timeout(5) { Count::DONE.pop }
    done += 1
  rescue Timeout::Error
    puts "#{enqueued + 0.1} a job was not done"
  rescue StandardError => e
    report(e)
  end
end
launcher.stop
puts done
