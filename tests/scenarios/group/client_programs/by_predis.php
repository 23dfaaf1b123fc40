<?php
// Predis finds the primary through Sentinel, and counts there once, as a web request would.
require 'Predis/Autoloader.php';
Predis\Autoloader::register();

$sentinels = array_map(fn($address) => "tcp://$address?timeout=1&read_write_timeout=1", explode(' ', getenv('SENTINELS')));
$client = new Predis\Client($sentinels, ['replication' => 'sentinel', 'service' => 'mymaster']);
echo $client->incr('predis'), "\n";
