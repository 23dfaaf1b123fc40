<?php
// Keeps a leaderboard in a cluster.

require 'Predis/Autoloader.php';
Predis\Autoloader::register();

// The client learns the other nodes from this one.
$client = new Predis\Client(['tcp://127.0.0.1:' . ($argv[1] ?? 6381)], ['cluster' => 'redis']);

$client->zadd('example:scores', ['red' => 120, 'green' => 340, 'blue' => 210]);
foreach ($client->zrevrange('example:scores', 0, 1, ['withscores' => true]) as $team => $score) {
    echo "$team: $score\n";
}
