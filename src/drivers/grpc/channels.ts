/** The grpc-js channels of a client, for unary calls: one for each address and role, closed after an idle minute. */

import type { Socket } from 'node:net'
import { CallCredentials, ChannelCredentials, Client, credentials, type experimental } from '@grpc/grpc-js'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { type DialedCall, type Dialer, type DialTarget, roleFor } from '../tls/dialer.ts'
import { alpn } from '../tls/peer.ts'
import { reusableUntilMs } from '../net/connection-reuse.ts'

const idleMs = 60_000
const keepaliveMs = 10_000
const keepaliveTimeoutMs = 5000

interface HandshakeEvents {
  began(): void
  ended(failure?: NodeJS.ErrnoException): void
}

/** Lets the dialer secure the TCP connections of grpc-js. */
class DialerCredentials extends ChannelCredentials {
  readonly #dialer: Dialer
  readonly #target: DialTarget
  readonly #events: HandshakeEvents

  constructor(dialer: Dialer, target: DialTarget, events: HandshakeEvents) {
    super()
    this.#dialer = dialer
    this.#target = target
    this.#events = events
  }

  override _isSecure(): boolean {
    return true
  }

  override _equals(other: ChannelCredentials): boolean {
    return other === this
  }

  override _createSecureConnector(): experimental.SecureConnector {
    let cancel: (() => void) | undefined
    const connect = (connected: Socket): Promise<experimental.SecureConnectResult> =>
      new Promise((resolve, reject) => {
        this.#events.began()
        cancel = this.#dialer.dial(
          this.#target,
          {
            connected: ({ socket, tcp }) => {
              this.#events.ended()
              resolve({ socket, secure: socket !== tcp })
            },
            failed: (error) => {
              this.#events.ended(error)
              reject(new Error(error.code ?? error.message))
            },
          },
          connected,
        )
      })
    return {
      connect,
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy: () => cancel?.(),
    }
  }
}

interface Channel {
  readonly key: string
  readonly client: Client
  readonly reusableUntilMs: number
  /** Why the last connection was not trusted. grpc-js reports only UNAVAILABLE. */
  tlsFailure: StoreError | undefined
  /** When the peer's host last accepted a connection for TLS. */
  acceptedMs: number
  uses: number
  idleTimer: NodeJS.Timeout | undefined
}

export class ChannelPool {
  readonly #dialer: Dialer | undefined
  /** Channels that accept new calls. */
  readonly #channels = new Map<string, Channel>()
  readonly #open = new Set<Channel>()

  /** Without `dialer`, connections are plain text. */
  constructor(dialer: Dialer | undefined) {
    this.#dialer = dialer
  }

  /** A channel for such calls. The caller must `release` it. */
  acquire(address: string, call: DialedCall): Channel {
    const role = this.#dialer && roleFor(call)
    const key = role === undefined ? address : `${role} ${address} ${this.#dialer?.certificateId}`
    let channel = this.#channels.get(key)
    if (channel === undefined || performance.now() > channel.reusableUntilMs) {
      if (channel?.uses === 0) this.discard(channel)
      channel = this.#create(key, { address, role, protocols: [alpn.http2] })
      this.#channels.set(key, channel)
      this.#open.add(channel)
    }
    channel.uses += 1
    clearTimeout(channel.idleTimer)
    return channel
  }

  #create(key: string, target: DialTarget): Channel {
    const events: HandshakeEvents = {
      began: () => {
        channel.acceptedMs = performance.now()
      },
      ended: (failure) => {
        channel.tlsFailure = failure instanceof StoreError ? failure : undefined
        // During its backoff grpc-js fails calls at once, as if nothing listened at the address.
        if (failure?.code === 'ETIMEDOUT') this.retire(channel)
      },
    }
    const security = this.#dialer ? new DialerCredentials(this.#dialer, target, events) : credentials.createInsecure()
    const client = new Client(target.address, security, {
      'grpc.use_local_subchannel_pool': 1,
      'grpc.enable_retries': 0,
      'grpc.enable_http_proxy': 0,
      'grpc.service_config_disable_resolution': 1,
      'grpc.dns_min_time_between_resolutions_ms': 1000,
      'grpc.initial_reconnect_backoff_ms': 100,
      'grpc.max_reconnect_backoff_ms': 1000,
      'grpc.keepalive_time_ms': keepaliveMs,
      'grpc.keepalive_timeout_ms': keepaliveTimeoutMs,
      'grpc.max_receive_message_length': limits.messageBytesMax,
      'grpc.max_send_message_length': limits.messageBytesMax,
      'grpc.enable_channelz': 0,
    })
    const channel: Channel = {
      key,
      client,
      reusableUntilMs: reusableUntilMs(target.address),
      tlsFailure: undefined,
      acceptedMs: Number.NEGATIVE_INFINITY,
      uses: 0,
      idleTimer: undefined,
    }
    return channel
  }

  release(channel: Channel): void {
    channel.uses -= 1
    if (channel.uses > 0 || !this.#open.has(channel)) return
    const wanted = this.#channels.get(channel.key) === channel
    channel.idleTimer = setTimeout(() => this.discard(channel), wanted ? idleMs : 0)
    channel.idleTimer.unref()
  }

  /** Lets the calls in progress finish. The next `acquire` of its address makes a new channel. */
  retire(channel: Channel): void {
    if (this.#channels.get(channel.key) === channel) this.#channels.delete(channel.key)
  }

  /** Closes a channel; the next `acquire` of its address makes a new one. */
  discard(channel: Channel): void {
    if (!this.#open.delete(channel)) return
    clearTimeout(channel.idleTimer)
    this.retire(channel)
    channel.client.close()
  }

  close(): void {
    for (const channel of this.#open) this.discard(channel)
  }
}
