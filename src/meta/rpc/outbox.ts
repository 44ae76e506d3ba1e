/**
 * Limits the total size of unsent replies. A session whose client stops reading is paused, but its earlier calls,
 * perhaps a thousand listings, are still answered. Above the limit, the session with the largest backlog is closed.
 */

import { StoreError } from '../../model/errors.ts'
import type { Duplex } from '../../ports/net.ts'

const queuedBytesMax = 128 * 1024 * 1024

type Session = Pick<Duplex<never, never>, 'traffic' | 'destroy'>

export class Outbox {
  /** Each session's backlog as of its last reply. */
  readonly #queued = new Map<Session, number>()
  #bytes = 0

  sent(session: Session): void {
    this.#look(session)
    if (this.#bytes <= queuedBytesMax) return
    // The recorded backlogs may be stale.
    for (const one of this.#queued.keys()) this.#look(one)
    while (this.#bytes > queuedBytesMax) this.#cutOff()
  }

  closed(session: Session): void {
    this.#bytes -= this.#queued.get(session) ?? 0
    this.#queued.delete(session)
  }

  #look(session: Session): void {
    const { queuedBytes } = session.traffic()
    this.#bytes += queuedBytes - (this.#queued.get(session) ?? 0)
    this.#queued.set(session, queuedBytes)
  }

  #cutOff(): void {
    const [[session, bytes] = []] = [...this.#queued].sort(([, a], [, b]) => b - a)
    if (session === undefined) return
    this.closed(session)
    session.destroy(
      new StoreError(
        'OVERLOADED',
        `session: ${bytes} bytes of replies are unread: read replies before sending more requests`,
      ),
    )
  }
}
