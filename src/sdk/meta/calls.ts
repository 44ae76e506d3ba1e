/** The interface for calls to meta, and their routing: to the leader, through the client session, or to any node. */

import type { StoreError } from '../../model/errors.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaCalls, type SessionCall } from '../../wire/methods.ts'
import type { Trace } from '../call/trace.ts'

export type MetaRequestOf<K extends SessionCall> = NonNullable<holdfast.v1.MetaRequest.$Properties[K]>
export type MetaReplyOf<K extends SessionCall> = NonNullable<holdfast.v1.MetaReply[K]>

export type OnUnconfirmed = (page: holdfast.v1.ManifestPageReply) => void

/** Makes a call exactly-once: its session, its sequence number, and the lowest sequence still unanswered. */
export interface Ticket {
  readonly session: string
  readonly sequence: number
  readonly lowest: number
}

export interface MetaCallOptions<K extends SessionCall> {
  readonly signal: AbortSignal
  /**
   * Called when the call is rejected after an attempt with an unknown outcome. Returns the equivalent reply (NOT_FOUND
   * after a delete means success), or undefined to throw the error with an unknown outcome.
   */
  readonly afterUnknown?: (error: StoreError) => MetaReplyOf<K> | undefined
  /** Timeout of one attempt, for unusually slow calls. It starts again whenever the node reports progress. */
  readonly attemptMs?: number
  /** Added to the default time for retries. */
  readonly extraRetryMs?: number
  /** The node is expected to stay silent, so it gets no keepalive pings for this call. */
  readonly isLongPoll?: boolean
  /** True for failures that must not be retried. */
  readonly final?: (error: StoreError) => boolean
  /** Called before each retry, with the error that the call would end with now. */
  readonly failing?: ((error: StoreError) => void) | undefined
  readonly trace?: Trace | undefined
  /** Gets `OpenObjectReply.unconfirmed`, at most once for each attempt. It must not throw. */
  readonly onUnconfirmed?: OnUnconfirmed | undefined
  /** Called for each attempt to get the current request, which may have shrunk. */
  readonly latest?: () => MetaRequestOf<K>
  /** Called for each attempt of a call in a session. */
  readonly ticket?: () => Ticket
}

export interface MetaCaller {
  /** Rejects with a StoreError. */
  call<K extends SessionCall>(kind: K, request: MetaRequestOf<K>, options: MetaCallOptions<K>): Promise<MetaReplyOf<K>>
}

/**
 * True for commits that a key's state can reject. A commit id deduplicates successes but does not record rejections, so
 * these commits need a session.
 */
function isRefusable(request: holdfast.v1.CommitRequest.$Properties): boolean {
  return (request.operations ?? []).some(
    ({ put }) =>
      put === null ||
      put === undefined ||
      put.condition?.ifAbsent === true ||
      put.condition?.ifMatch !== '' ||
      Boolean(put.condition.ifS3Match),
  )
}

/** It may be repeated, and the leader may answer it without an entry, which would not renew a session. */
function isRenewal({ state, flows, addNotes, removeNotes }: holdfast.v1.SaveJobRequest.$Properties): boolean {
  return typeof state !== 'string' && !flows && !addNotes?.length && !removeNotes?.length
}

/** Routes each call as its row in the call table says. A missing way is replaced by the leader. */
export function routeCalls(ways: {
  readonly leader: MetaCaller
  readonly once?: MetaCaller | undefined
  readonly reads?: MetaCaller | undefined
}): MetaCaller {
  const { leader, once = leader, reads = leader } = ways
  return {
    call: (kind, request, options) => {
      const { route } = metaCalls[kind]
      const isOnce =
        kind === 'commit'
          ? isRefusable(request)
          : route === 'once' && !(kind === 'saveJob' && isRenewal(request as holdfast.v1.SaveJobRequest.$Properties))
      const way = isOnce ? once : route === 'reads' ? reads : leader
      return way.call(kind, request, options)
    },
  }
}
