# Sidekiq: jobs that wait, are scheduled or fail first are done once across a restart of the server. Run as a program it starts
# Sidekiq and gives it work; Sidekiq loads it.
require 'sidekiq'
require 'sidekiq/api'

Redis.silence_deprecations = true # those of Sidekiq's own calls
PORT = ENV.fetch('REDIS_PORT')
Sidekiq.configure_client { |config| config.redis = { port: PORT } }
Sidekiq.configure_server do |config|
  config.redis = { port: PORT }
  config.options[:poll_interval_average] = 0.2
end

class Letter
  include Sidekiq::Worker
  sidekiq_options retry: 3

  def perform(to, fails = false)
    runs = Sidekiq.redis { |redis| redis.hincrby('letters', to, 1) }
    raise 'try again' if fails && runs == 1
  end
end

def eventually(what)
  limit = Process.clock_gettime(Process::CLOCK_MONOTONIC) + 60
  until yield
    raise "not within 60 s: #{what}" if Process.clock_gettime(Process::CLOCK_MONOTONIC) > limit

    sleep 0.05
  end
end

def letters
  Sidekiq.redis { |redis| redis.hgetall('letters') }
end

if $PROGRAM_NAME == __FILE__
  worker = spawn('setpriv', '--pdeathsig', 'TERM', 'sidekiq', '-r', File.expand_path(__FILE__), '-c', '4', out: :err)
  begin
    Letter.perform_async('first')
    eventually('the first letter') { letters == { 'first' => '1' } }
    Letter.perform_in(1, 'later')
    puts 'interrupt'
    $stdout.flush
    $stdin.gets
    Letter.perform_async('again', true)
    Letter.perform_bulk((1..50).map { |number| ["user #{number}"] })
    eventually('the one that failed') { Sidekiq::RetrySet.new.size == 1 }
    Sidekiq::RetrySet.new.retry_all # as the button does; by itself it waits for 15 s or more
    expected = { 'first' => '1', 'later' => '1', 'again' => '2' }.merge((1..50).to_h { |number| ["user #{number}", '1'] })
    eventually('all letters') { letters == expected }
    eventually('an empty house') { [Sidekiq::Queue.new, Sidekiq::ScheduledSet.new, Sidekiq::RetrySet.new].sum(&:size).zero? }
  ensure
    Process.kill('TERM', worker)
    Process.wait(worker)
  end
  raise "letters went out more than once: #{letters}" unless letters == expected
end
