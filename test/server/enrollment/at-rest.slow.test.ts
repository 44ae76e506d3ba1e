/** What simulated servers ask the meta members while nothing happens. */

import { expect } from 'chai'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { AlertSite } from '../../../src/sim/alerts/site.ts'
import type { SimProcess } from '../../../src/sim/world/clock.ts'
import { enrollmentMethods } from '../../../src/wire/methods.ts'
import { turns } from '../../../tools/turns.ts'

describe('servers at rest', () => {
  it('check in on one stream each, and look for a restore only while a server is absent', async () => {
    const paths: string[] = []
    const streamsIn = async (ms: number): Promise<number> => {
      paths.length = 0
      await site.sleep(ms)
      return paths.filter((path) => path === enrollmentMethods.checkIn.path).length
    }
    const site: AlertSite = new AlertSite({ turns, seed: 1, chaosMs: 0, healMs: 0 }, nodeCrypto, 3, async () => {
      await site.sleep(20_000)
      expect(await streamsIn(30_000)).to.equal(0)
      await site.servers[2]!.end('power cut')
      await site.sleep(20_000)
      expect(await streamsIn(10_000), 'two servers ask three').to.be.at.least(6)
    })
    const connect = site.net.client.bind(site.net)
    site.net.client = (host: SimProcess) => {
      const client = connect(host)
      const open = client.open.bind(client)
      client.open = (address, method) => {
        paths.push(method.path)
        return open(address, method)
      }
      return client
    }
    await site.run()
  })
})
