/** The bounds of an NBD server. Tests use small ones. */

const MiB = 1024 * 1024

export interface NbdLimits {
  readonly connections: number
  /** The data of one option. An export name has at most 4,096 bytes. */
  readonly optionBytes: number
  /** The options of one handshake. A client that lists the exports sends a few for each. */
  readonly options: number
  /** The time that a client may take for the handshake. Waiting for the cluster does not count. */
  readonly handshakeMs: number
  /** Unanswered requests of one connection. At this limit or the next two, the server stops reading. */
  readonly requestsPerConnection: number
  readonly bytesPerConnection: number
  /** The requests and replies of all connections. It must hold the largest request. */
  readonly bytes: number
  /** A client that holds memory which others wait for is disconnected after at least this long without progress. */
  readonly stallMs: number
  /** The pause after a failed detach. */
  readonly detachRetryMs: number
  /** At a stop: the time for running requests and replies, then for a flush without progress, and then for freeing overwritten space. */
  readonly drainMs: number
  readonly flushMs: number
  readonly cleanMs: number
}

export const defaultLimits: NbdLimits = {
  connections: 256,
  optionBytes: 16 * 1024,
  options: 65_536,
  handshakeMs: 30_000,
  requestsPerConnection: 256,
  bytesPerConnection: 48 * MiB,
  bytes: 128 * MiB,
  stallMs: 30_000,
  detachRetryMs: 2_000,
  drainMs: 3_000,
  flushMs: 20_000,
  cleanMs: 3_000,
}
