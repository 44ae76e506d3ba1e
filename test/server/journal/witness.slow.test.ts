/** A server beside a witness starts on an older copy of its directory (docs/RULES.md, history rule 4). */

import { expect } from 'chai'
import type { AlertSite } from '../../../src/sim/alerts/site.ts'
import { bucket } from '../../../src/sim/recovery/context.ts'
import type { SimServer } from '../../../src/sim/recovery/server.ts'
import { onPair } from '../../support/server/pair.ts'

/** After a put, server b stops and gets an earlier copy of its directory. `lost` loses power before the put. */
async function rollBack(site: AlertSite, b: SimServer, lost?: SimServer): Promise<void> {
  await b.end('stop')
  const copy = b.data.at('meta').copy()
  await site.startAll()
  await site.sleep(20_000)
  await lost?.end('power cut')
  await site.withStore((store) => store.put(bucket, 'later', 'new'))
  await site.sleep(10_000)
  await b.end('stop')
  b.data.at('meta').copyFrom(copy)
}

async function expectCaughtUp(site: AlertSite, b: SimServer, suffix: string): Promise<void> {
  b.start()
  await site.sleep(20_000)
  expect(b.lines.join('\n')).to.contain(`${suffix}, and has caught up`)
  const bytes = await site.withStore(async (store) => (await store.get(bucket, 'later')).bytes())
  expect(Buffer.from(bytes).toString()).to.equal('new')
}

describe('a meta directory that was rolled back beside a witness', () => {
  it('catches up from the journal, so that the witness elects it without the other server', () =>
    onPair(async (site, [a, b]) => {
      await rollBack(site, b, a)
      await expectCaughtUp(site, b, '.hfj')
    }))

  it('catches up from a backup whose journal is lost', () =>
    onPair(async (site, [, b]) => {
      Object.assign(site, { backupMs: 3000 })
      await rollBack(site, b)
      for (const { backups } of b.disks.map(({ directory }) => directory))
        for (const name of backups.names.filter((one) => one.endsWith('.hfj'))) backups.replace(name, undefined)
      await expectCaughtUp(site, b, '.hfb')
      expect(b.metaNode?.status()).to.include({ id: 'b', role: 'follower' })
    }))
})
