# Sidekiq uses one address (REDIS_URL), behind which are the nodes' primary ports. A worker that loads this file counts the jobs that
# it runs. Run as a program, it sends jobs until it is killed.
require 'sidekiq'

Redis.silence_deprecations = true # those of Sidekiq's own calls

class Count
  include Sidekiq::Worker

  def perform
    Sidekiq.redis { |redis| redis.incr('sidekiq') }
  end
end

if $PROGRAM_NAME == __FILE__
  $stdout.sync = true
  loop do
    begin
      Count.perform_async
    rescue Redis::BaseError => e
      puts e.inspect
    end
    sleep 0.1
  end
end
