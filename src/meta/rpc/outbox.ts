/**
 * Replies that clients have not taken yet, bounded over all sessions.
 *
 * A session whose client does not read is asked nothing more, but what it asked before is answered: a thousand lists, and as many on
 * the next session. When too much waits, the session that most of it waits on is cut off.
 */

import { StoreError } from '../../model/errors.ts'
import type { Duplex } from '../../ports/net.ts'

const queuedBytesMax = 128 * 1024 * 1024

type Session = Pick<Duplex<never, never>, 'traffic' | 'destroy'>

export class Outbox {
  /** Bytes that waited on each session when it was looked at last: after each of its replies. */
  readonly #queued = new Map<Session, number>()
  #bytes = 0

  /** A reply was sent on the session. */
  sent(session: Session): void {
    this.#look(session)
    if (this.#bytes <= queuedBytesMax) return
    // Most of it may have gone since.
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
    session.destroy(new StoreError('OVERLOADED', `session: ${bytes} bytes of replies wait here: read them`))
  }
}
