/** Simulated servers that hear of a restore on another machine. The leader of `--restore` goes away before its machine starts. */

import { expect } from 'chai'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { AlertSite } from '../../../src/sim/alerts/site.ts'
import { bucket } from '../../../src/sim/recovery/context.ts'
import type { SimServer } from '../../../src/sim/recovery/server.ts'
import type { SimProcess } from '../../../src/sim/world/clock.ts'
import { enrollmentMethods } from '../../../src/wire/methods.ts'
import { turns } from '../../../tools/turns.ts'
import { onPair } from '../../support/server/pair.ts'

/** New processes lose the requests for which `drops` is true. */
function dropRequests(
  site: AlertSite,
  drops: (host: SimProcess, isCheckIn: boolean, request: unknown) => boolean,
): void {
  const connect = site.net.client.bind(site.net)
  site.net.client = (host: SimProcess) => {
    const client = connect(host)
    const open = client.open.bind(client)
    client.open = (address, method) => {
      const stream = open(address, method)
      const send = stream.send.bind(stream)
      stream.send = (request) => drops(host, method.path === enrollmentMethods.checkIn.path, request) || send(request)
      return stream
    }
    return client
  }
}

async function restore(site: AlertSite, server: SimServer, name: string): Promise<void> {
  await Promise.all(site.servers.map((one) => one.end('stop')))
  server.start({ start: 'restore', backup: `${server.data.path}/${name}` })
  await server.untilEnded()
  expect(server.failure).to.equal(undefined)
}

/** Machine a is restored, and loses power when c has first heard of that. Resolves to what c has said. */
async function follow(isKnown: boolean, hearsBy: 'refusal' | 'question'): Promise<string> {
  let isRestored = false
  const site: AlertSite = new AlertSite({ turns, seed: 1, chaosMs: 0, healMs: 0 }, nodeCrypto, 3, async () => {
    const [a, , c] = site.servers as [SimServer, SimServer, SimServer]
    if (!isKnown) {
      // A restore gives its machine a new key, which the history that was left does not know.
      await restore(site, c, 'meta')
      await site.startAll()
      await site.sleep(120_000)
    }
    isRestored = true
    await restore(site, a, isKnown ? 'meta' : 'meta.before-restore')
    for (const server of [a, c]) server.start()
    while (c.isRunning && !/no longer answers|follows it/.test(c.lines.join())) await site.sleep(1)
    await a.end('power cut')
    isRestored = false
    await site.sleep(180_000)
    expect(c.failure).to.equal(undefined)
    await site.startAll()
    await site.sleep(60_000)
    expect(c.isReady, c.failure).to.equal(true)
    const { nodes } = await site.withStore(({ admin }) => admin.status())
    expect(nodes.map(({ id }) => id)).to.have.members(['a', 'b', 'c'])
  })
  dropRequests(site, ({ id }, isCheckIn, request) => {
    const asks = Object(request).asksRestoreStatus === true
    return isRestored && id === 'c' && isCheckIn && asks === (hearsBy === 'refusal')
  })
  await site.run()
  return site.servers[2]!.lines.join('\n')
}

describe('a machine whose restored leader goes away', () => {
  it('follows later, after it was refused as unknown', async () => {
    expect(await follow(false, 'refusal')).to.match(/no longer answers.*follows it/s)
  })

  it('follows later, after it was refused for its old meta directory', async () => {
    expect(await follow(true, 'refusal')).to.match(/no longer answers.*follows it/s)
  })

  it('waits for that leader in order to join again', async () => {
    expect(await follow(false, 'question')).to.include('waits for the restored cluster')
  })
})

describe('a server whose later changes a restore has left behind', () => {
  it('shows them to the restored cluster before it stops (history rule 1)', () =>
    onPair(async (site, [a, b]) => {
      await a.end('power cut')
      await site.withStore((store) => store.put(bucket, 'later', 'only on b'))
      await b.end('stop')
      a.start({ start: 'restore' })
      await a.untilEnded()
      a.start()
      while (!a.isReady) await site.sleep(500)

      // The refusal of its check-in arrives before its nodes and its backups have reached the leader.
      const runsNodes = (): boolean => b.processes.some((one) => one !== b.mainProcess)
      dropRequests(site, (host, isCheckIn) => b.processes.includes(host) && !isCheckIn && runsNodes())
      b.start()
      await b.untilEnded()
      expect(b.failure).to.contain('may hold changes that the cluster has lost')
      const { evidence = [] } = await site.withStore(({ admin }) => admin.deletes.status())
      expect(evidence.map(({ kind, machine }) => `${kind} of ${machine}`)).to.include('journal of b')
    }))
})
