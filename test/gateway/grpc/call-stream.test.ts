/** The timeouts of a streaming call, in virtual time. */

import { expect } from 'chai'
import { CallStream } from '../../../src/gateway/grpc/call-stream.ts'
import type { StoreError } from '../../../src/model/errors.ts'
import type { Duplex } from '../../../src/ports/net.ts'
import { SimProcess, simClock, World } from '../../../src/sim/world/clock.ts'
import { turns } from '../../../tools/turns.ts'

const messageBytes = 1 << 20
/** At 8 kB/s. */
const messageMs = messageBytes / 8
const ignore = (): void => undefined

/** When a call ends whose caller takes no further message, and sends bytes of an incomplete one for `sendsMs`. */
async function timeoutOf(
  wait: (call: CallStream<string, string>) => Promise<unknown>,
  sendsMs: number,
): Promise<number> {
  const world = new World({ turns })
  let close: (error: StoreError | undefined) => void = ignore
  const duplex: Duplex<string, string> = {
    end: ignore,
    pause: ignore,
    resume: ignore,
    onMessage: ignore,
    onDrain: ignore,
    onEnd: ignore,
    send: () => false,
    traffic: () => ({ receivedBytes: 8 * Math.min(world.nowMs, sendsMs), queuedBytes: 0, sentBytes: messageBytes }),
    onClose: (handler) => (close = handler),
    destroy: (error) => close(error),
  }
  const host = Object.assign(new SimProcess('gateway'), { alive: true })
  let endedMs = Infinity
  wait(new CallStream(duplex, simClock(world, host), 60_000)).catch(() => (endedMs = world.nowMs))
  await world.run(3_600_000, ignore)
  return endedMs
}

describe('a streaming call of the Objects service', () => {
  it('waits while a large message arrives slowly, and ends when it stops', async () => {
    expect(await timeoutOf((call) => call.read(), messageMs)).to.be.within(messageMs + 60_000, messageMs + 120_000)
  })

  it('gives a reader the time to read what was sent, and then ends', async () => {
    expect(await timeoutOf((call) => call.write('data'), 0)).to.be.within(messageMs, 3 * messageMs)
  })
})
