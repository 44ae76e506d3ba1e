/** A volume in use on two simulated servers and a witness. */

import { expect } from 'chai'
import { onPair } from '../support/server/pair.ts'

const blockBytes = 4096
const blocks = 60
const blockOf = (number: number): Uint8Array => new Uint8Array(blockBytes).fill(number + 1)

describe('a volume on two servers and a witness', () => {
  for (const [at, lost] of ['the leader', 'the other server', 'the witness'].entries()) {
    it(`takes writes and flushes without ${lost}, and keeps them when the next machine fails`, () =>
      onPair((site, machines) =>
        site.withStore(async ({ volumes }) => {
          await volumes.create('disk', { size: 1024 * blockBytes })
          const volume = await volumes.open('disk')
          let longestMs = 0
          for (let number = 0; number < blocks; number++) {
            if (number === 10) await machines[at]!.end('power cut')
            const startMs = site.world.nowMs
            await volume.write(number * blockBytes, blockOf(number))
            await volume.flush()
            longestMs = Math.max(longestMs, site.world.nowMs - startMs)
            await site.sleep(500)
          }
          expect(longestMs).to.be.below(5000)
          await volume.close()

          await site.startAll()
          await site.sleep(120_000)
          await machines[at === 0 ? 1 : 0].end('power cut')
          const reader = await volumes.open('disk', { mode: 'read-only' })
          for (let number = 0; number < blocks; number++)
            expect(Uint8Array.from(await reader.read(number * blockBytes, blockBytes))).to.eql(blockOf(number))
          await reader.close()
        }),
      ))
  }
})
