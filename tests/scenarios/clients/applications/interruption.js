// Asks applications.py to interrupt the server (to end and restart it, or to have its replica take over), and waits until it has.
const { once } = require('node:events');

module.exports = async () => {
  console.log('interrupt');
  await once(process.stdin, 'data');
  process.stdin.pause();
};
