import { Server } from 'node:net'

/**
 * Loaded before every test file: a server that asks for all addresses gets loopback. It still believes that it is open to the network, so
 * its tokens and limits can be tested while no other machine reaches it.
 */
const { listen } = Server.prototype
Server.prototype.listen = function (this: Server, ...args: unknown[]): Server {
  if (typeof args[0] === 'number' && args[1] === '0.0.0.0') args[1] = '127.0.0.1'
  return Reflect.apply(listen, this, args)
}
