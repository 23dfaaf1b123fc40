# redis-rb finds the primary through Sentinel, and counts there until it is killed.
require 'redis'

$stdout.sync = true
sentinels = ENV.fetch('SENTINELS').split.map do |address|
  host, port = address.split(':')
  { host: host, port: port.to_i, password: ENV.fetch('SENTINEL_PASSWORD') }
end
client = Redis.new(url: 'redis://mymaster/1', sentinels: sentinels, role: :master, password: ENV.fetch('PASSWORD'), timeout: 1)
loop do
  begin
    client.incr('redis-rb')
  rescue Redis::BaseError => e
    puts e.inspect
  end
  sleep 0.1
end
