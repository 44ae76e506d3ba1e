/**
 * The client side of the lane (see frames.ts): a connection to the node's gRPC port that starts with a hello. If an
 * older node or a proxy refuses it, the caller falls back to gRPC.
 *
 * Invariants: the outcome is reported once, after `connectLane` returns. An aborted attempt reports nothing.
 */

import { connect } from 'node:net'
import type { StoreError } from '../../model/errors.ts'
import type { DuplexEnd } from '../net/duplex.ts'
import { errorOfDetail, errorOfStatus } from '../grpc/status.ts'
import { isWelcome, encodeHello, startsLane, welcomeBytes } from './frames.ts'
import { LaneStream } from './stream.ts'
import { status as Status } from '@grpc/grpc-js'

/** A peer that is silent for this long may be waiting for HTTP. */
const welcomeMs = 1000
const keepaliveMs = 10_000

/** A lane stream, which the caller wraps in a Duplex. */
export interface LaneCall extends DuplexEnd {
  readonly stream: LaneStream
  onClosed(handler: (error: StoreError | undefined) => void): void
}

export interface LaneOutcome {
  welcomed(call: LaneCall): void
  /** The peer may be up, but does not speak the lane. */
  refused(): void
  /** The connection failed. */
  unreachable(error: StoreError): void
}

function splitAddress(address: string): { host: string; port: number } {
  const at = address.lastIndexOf(':')
  return { host: address.slice(0, at).replace(/^\[|\]$/g, ''), port: Number(address.slice(at + 1)) }
}

/** Tries to open a lane to the method `path` at `address`. Returns a function that cancels the attempt. */
export function connectLane(address: string, path: string, doing: string, outcome: LaneOutcome): () => void {
  const lost = (details: string): StoreError => errorOfStatus({ code: Status.UNAVAILABLE, details }, doing)
  let notifyClosed: (error: StoreError | undefined) => void = () => undefined
  let welcome: Buffer = Buffer.alloc(0)
  let state: 'connecting' | 'greeting' | 'open' | 'over' = 'connecting'
  let failure: string | undefined
  const stream = new LaneStream('client', {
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
  })
  const greeted = (count: number): void => {
    welcome = Buffer.concat([welcome, stream.reader.next().subarray(0, count)])
    if (welcome.length < welcomeBytes && startsLane(welcome)) return
    if (!isWelcome(welcome)) {
      refuse()
      return
    }
    clearTimeout(timer)
    state = 'open'
    stream.attach(socket)
    outcome.welcomed({
      stream,
      receivedBytes: () => stream.reader.arrivedBytes,
      takenBytes: () => stream.takenBytes ?? 0,
      abort: () => {
        stream.drop()
        // A reset avoids TIME_WAIT, which would exhaust the ports with many short streams.
        socket.resetAndDestroy()
      },
      onClosed: (handler) => {
        notifyClosed = handler
      },
    })
    if (welcome.length > welcomeBytes) stream.reader.take(welcome.subarray(welcomeBytes))
  }
  const socket = connect({
    ...splitAddress(address),
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: keepaliveMs,
    onread: {
      buffer: () => stream.reader.next(),
      callback: (count) => {
        if (state === 'open') stream.reader.got(count)
        else if (state === 'greeting') greeted(count)
        return true
      },
    },
  })
  const end = (): boolean => {
    if (state !== 'connecting' && state !== 'greeting') return false
    state = 'over'
    clearTimeout(timer)
    socket.destroy()
    return true
  }
  const refuse = (): void => {
    if (end()) outcome.refused()
  }
  const timer = setTimeout(refuse, welcomeMs)
  socket.once('connect', () => {
    state = 'greeting'
    socket.write(encodeHello(path))
  })
  socket.on('error', (error: NodeJS.ErrnoException) => {
    failure = error.code ?? error.message
    if (state !== 'connecting') refuse()
    else if (end()) outcome.unreachable(lost(`No connection established. Last error: ${failure}`))
  })
  socket.once('close', refuse)
  socket.resume()
  return () => void end()
}
