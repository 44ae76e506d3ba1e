/**
 * The heartbeat of a gateway. It lists the gateway in the cluster's status, and its reply shows that the leader can be
 * reached. It has a stream of its own, because the leader takes the abrupt end of that stream for the gateway's death.
 *
 * Invariant: a leader that does not list the gateway, for whatever reason, does not keep it from serving.
 */

import { asStoreError } from '../../model/errors.ts'
import type { GatewayIdentity, GatewaySecurity } from '../../model/gateways/gateways.ts'
import type { Env } from '../../ports/env.ts'
import { within } from '../call/scope.ts'
import type { MemberAddresses } from '../meta/member-addresses.ts'
import { isRetryable, MetaClient, metaTimesDefault } from '../meta/session.ts'

const callMs = 2000

export class Heartbeat {
  readonly #env: Env
  readonly #meta: MetaClient
  readonly #identity: GatewayIdentity
  /** The last refusal, so that it is logged once. */
  #refusal = ''
  #wasSent = false

  /** `onClosed` is called when the stream to a meta node has ended. */
  constructor(
    env: Env,
    seeds: readonly string[],
    identity: GatewayIdentity,
    onClosed: () => void,
    members?: MemberAddresses,
  ) {
    this.#env = env
    this.#identity = identity
    this.#meta = new MetaClient(env, seeds, metaTimesDefault, members)
    this.#meta.onLinkClosed = onClosed
  }

  /** Rejects if no leader answers. Without `isAnnounced`, it only checks that. */
  send(isAnnounced: boolean, stopped: AbortSignal, security?: GatewaySecurity): Promise<void> {
    const limits = { timeoutMs: callMs, adaptiveTimeout: true, signal: stopped }
    return within(this.#env.clock, limits, 'reach the cluster', async (signal) => {
      const refusal = isAnnounced ? await this.#announce(signal, security) : undefined
      if (refusal === '') return
      // Any node may have refused. This is the cheapest call that only a leader answers, and an older one knows it.
      await this.#meta.call('versionStatus', {}, { signal })
      if (refusal === undefined || refusal === this.#refusal) return
      this.#refusal = refusal
      this.#env.log.warn('the s3 gateway is not listed in the status', { reason: refusal })
    })
  }

  /** Resolves to the reason of a refusal, or to an empty text. */
  async #announce(signal: AbortSignal, security: GatewaySecurity | undefined): Promise<string> {
    this.#wasSent = true
    try {
      const request = { ...this.#identity, ...security, certificates: [...(security?.certificates ?? [])] }
      await this.#meta.call('announceGateway', request, { signal })
      this.#refusal = ''
      return ''
    } catch (cause) {
      const error = asStoreError(cause, 'announce the gateway')
      if (signal.aborted || isRetryable(error.code)) throw error
      return error.message
    }
  }

  /** Closes the stream. If the whole gateway stops, it first tells the leader that the stop is clean. Never rejects. */
  async leave(isWhole = true): Promise<void> {
    const { clock, log } = this.#env
    const request = { ...this.#identity, isLeaving: true }
    try {
      if (!isWhole || !this.#wasSent || this.#refusal !== '') return
      await within(clock, { timeoutMs: callMs }, 'leave the cluster', (signal) =>
        this.#meta.call('announceGateway', request, { signal }),
      )
    } catch (error) {
      log.info('the cluster was not told that the s3 gateway stops', { reason: asStoreError(error, 'leave').message })
    } finally {
      this.#meta.close()
    }
  }
}
