/** Keeps a client waiting through a long copy or completion, as S3 does: 200, then spaces, then the result or error. */

import { withTimeout } from '../../base/async/timeout.ts'
import type { Clock } from '../../ports/clock.ts'
import { xmlDeclaration } from './answers.ts'

/** `markup` must not reject. The declaration goes first, because XML allows no space before it. */
export async function* spacesUntil(clock: Clock, everyMs: number, markup: Promise<string>): AsyncGenerator<Uint8Array> {
  yield Buffer.from(xmlDeclaration)
  for (;;) {
    const text = await withTimeout(clock, everyMs, markup, () => undefined)
    yield Buffer.from(text ?? ' ')
    if (text !== undefined) return
  }
}
