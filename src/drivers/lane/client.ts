/**
 * The client side of the lane (see frames.ts): a connection to the node's gRPC port that starts with a hello. If an
 * older node or a proxy refuses it, the caller falls back to gRPC.
 *
 * Invariants: the outcome is reported once, after `connectLane` returns. An aborted attempt reports nothing.
 */

import { connect } from 'node:net'
import { peerTimeout, processClock } from '../system/clock.ts'
import { splitAddress } from '../../model/address.ts'
import type { StoreError } from '../../model/errors.ts'
import type { DuplexEnd } from '../net/duplex.ts'
import { readInto, reset, type SocketReader } from '../net/sockets.ts'
import { type Dialed, type DialedCall, type Dialer, roleFor } from '../tls/dialer.ts'
import { alpn } from '../tls/peer.ts'
import { errorOfDetail, errorOfDial, errorOfStatus } from '../grpc/status.ts'
import { isWelcome, encodeHello, startsLane, welcomeBytes } from './frames.ts'
import { type LaneEnds, LaneStream } from './stream.ts'
import { Status } from '@grpc/grpc-js/build/src/constants.js'

/** A peer that is silent for this long may be waiting for HTTP. The time starts after any TLS handshake. */
const welcomeMs = 1000
const connectMs = 5000
const keepaliveMs = 10_000

/** A lane stream, which the caller wraps in a Duplex. */
export interface LaneCall extends DuplexEnd {
  readonly stream: LaneStream
  onClosed(handler: (error: StoreError | undefined) => void): void
}

export interface LaneTarget extends DialedCall {
  readonly isBulk: boolean
  /** Sent only after the dialer has verified the peer. */
  readonly metadata: Readonly<Record<string, string>> | undefined
}

export interface LaneOutcome {
  welcomed(call: LaneCall): void
  /** The peer may be up, but does not speak the lane. */
  refused(): void
  /** The connection failed, or the peer is not trusted. */
  unreachable(error: StoreError): void
}

/**
 * Tries to open a lane to `method` at `address`, in plain text if there is no `dialer`. Returns a function
 * that cancels the attempt.
 */
export function connectLane(
  address: string,
  method: LaneTarget,
  doing: string,
  dialer: Dialer | undefined,
  outcome: LaneOutcome,
): () => void {
  if (dialer === undefined) return greet(method, doing, outcome, (reader) => connectPlain(address, reader))
  // A TLS proxy that knows only h2 would fail a handshake that offers only the lane.
  const target = { address, role: roleFor(method), protocols: [alpn.lane, alpn.http2] }
  let cancel = dialer.dial(target, {
    failed: (error) => outcome.unreachable(errorOfDial(error, doing)),
    connected: (dialed) => {
      if (dialed.protocol === alpn.http2) {
        dialed.socket.destroy()
        outcome.refused()
      } else cancel = greet(method, doing, outcome, (reader) => adopt(dialed, reader))
    },
  })
  return () => cancel()
}

function connectPlain(address: string, reader: SocketReader): Dialed {
  const socket = connect({
    ...splitAddress(address),
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: keepaliveMs,
    onread: {
      buffer: () => reader.next(),
      callback: (count) => {
        reader.got(count)
        return true
      },
    },
  })
  return { socket, tcp: socket }
}

function adopt(dialed: Dialed, reader: SocketReader): Dialed {
  dialed.tcp.setKeepAlive(true, keepaliveMs)
  const socket = readInto(dialed.socket, reader)
  return { ...dialed, socket, tcp: dialed.socket === dialed.tcp ? socket : dialed.tcp }
}

type Opener = (reader: SocketReader) => Dialed

/** Sends the hello on the connection from `open`, which may still be connecting, and waits for the welcome. */
function greet(method: LaneTarget, doing: string, outcome: LaneOutcome, open: Opener): () => void {
  const lost = (details: string): StoreError => errorOfStatus({ code: Status.UNAVAILABLE, details }, doing)
  let notifyClosed: (error: StoreError | undefined) => void = () => undefined
  let welcome: Buffer = Buffer.alloc(0)
  let state: 'connecting' | 'greeting' | 'open' | 'over' = 'connecting'
  let failure: string | undefined
  const ends: LaneEnds = {
    end: () => {
      notifyClosed(undefined)
      socket.destroySoon()
    },
    failure: (detail) => {
      notifyClosed(errorOfDetail(detail) ?? lost('the peer broke the stream'))
      socket.destroy()
    },
    broken: (error) => {
      notifyClosed(error)
      socket.destroy()
    },
    closed: () => notifyClosed(lost(failure ?? 'the connection broke')),
  }
  const stream = new LaneStream('client', ends, method.isBulk)
  const greeted = (bytes: Buffer): void => {
    welcome = Buffer.concat([welcome, bytes])
    if (welcome.length < welcomeBytes && startsLane(welcome)) return
    if (!isWelcome(welcome)) return refuse()
    timer.cancel()
    processClock.observed?.observe(performance.now() - helloMs)
    state = 'open'
    stream.attach(socket)
    outcome.welcomed({
      stream,
      receivedBytes: () => stream.reader.arrivedBytes,
      takenBytes: () => stream.takenBytes ?? 0,
      abort: () => {
        stream.drop()
        // A reset avoids TIME_WAIT, which would exhaust the ports with many short streams.
        reset(socket, tcp)
      },
      onClosed: (handler) => {
        notifyClosed = handler
      },
    })
    if (welcome.length > welcomeBytes) stream.reader.take(welcome.subarray(welcomeBytes))
  }
  const { reader } = stream
  const { socket, tcp, protocol } = open({
    next: () => reader.next(),
    got: (count) => {
      if (state === 'open') reader.got(count)
      else if (state === 'greeting') greeted(reader.next().subarray(0, count))
    },
    take: (bytes) => {
      if (state === 'open') reader.take(bytes)
      else if (state === 'greeting') greeted(bytes)
    },
  })
  const end = (): boolean => {
    if (state !== 'connecting' && state !== 'greeting') return false
    state = 'over'
    timer.cancel()
    socket.destroy()
    return true
  }
  const refuse = (): void => {
    if (end()) outcome.refused()
  }
  let helloMs = 0
  let timer = peerTimeout(connectMs, () => {
    if (end()) outcome.unreachable(lost('No connection established. Last error: ETIMEDOUT'))
  })
  const hello = (): void => {
    timer.cancel()
    helloMs = performance.now()
    // A peer that chose the lane in its TLS handshake is only slow, and a fallback would cost it another handshake.
    timer = peerTimeout(protocol === alpn.lane ? connectMs : welcomeMs, refuse)
    state = 'greeting'
    socket.write(encodeHello(method.path, method.metadata))
  }
  if (socket.connecting) socket.once('connect', hello)
  else hello()
  socket.on('error', (error: NodeJS.ErrnoException) => {
    failure = error.code ?? error.message
    if (state !== 'connecting') refuse()
    else if (end()) outcome.unreachable(lost(`No connection established. Last error: ${failure}`))
  })
  socket.once('close', refuse)
  socket.resume()
  return () => void end()
}
