/** The console server with a cluster that is healthy, loses its leader, and recovers. */

import { expect } from 'chai'
import { Console } from '../../src/console/console.ts'
import type { LiveState } from '../../src/console/protocol.ts'
import { StoreError } from '../../src/model/errors.ts'
import type { FeedReader, WebAnswer, WebFeed, WebPage } from '../../src/ports/web.ts'
import type { ClusterStatus, StatusMeta } from '../../src/sdk/api/admin-types.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { webRequest } from '../support/console.ts'
import { until } from '../support/processes.ts'

const healthy = {
  verdict: 'healthy',
  summary: 'healthy: every chunk is fully replicated',
  nodes: [{ id: 's1', disks: [] }],
  chunks: { total: 5, full: 4, degraded: 1, lastCopy: 0, lost: 0 },
  repair: { bytesPerSecond: 7 },
} as unknown as ClusterStatus

/** A cluster whose answers the test controls. */
class FakeCluster {
  calls = 0
  down: 'no' | 'no-quorum' | 'unreachable' = 'no'
  newerChanges: string | undefined
  /** How long a client looks for a leader before it gives up. */
  patienceMs = 0
  readonly admin = {
    status: async (): Promise<ClusterStatus> => {
      this.calls++
      if (this.down !== 'no') await new Promise((resolve) => setTimeout(resolve, this.patienceMs))
      if (this.down !== 'no') throw new StoreError('NO_QUORUM', 'status: no meta node leads')
      return healthy
    },
    survey: async (): Promise<{ meta: StatusMeta[] }> => ({
      ...(this.newerChanges !== undefined && { newerChanges: this.newerChanges }),
      meta: [{ id: 'm1', address: 'm1:7400', reachable: this.down === 'no-quorum' } as StatusMeta],
    }),
  }
}

describe('console: the server', () => {
  let cluster: FakeCluster
  let face: Console

  beforeEach(() => {
    cluster = new FakeCluster()
    const files = new Map([['/', { type: 'text/html', body: new TextEncoder().encode('page') }]])
    face = new Console({
      cluster: { store: cluster as unknown as Store, readOnly: false },
      files,
      names: new Set(),
      transport: 'http',
      everyMs: 20,
    })
  })

  afterEach(() => face.close())

  function get(path: string, method = 'GET'): Promise<WebAnswer> {
    return face.answer(webRequest(method, path))
  }

  async function page(path: string, method?: string): Promise<WebPage> {
    return (await get(path, method)) as WebPage
  }

  /** Opens a feed, and collects its states in `states`. */
  async function feed(): Promise<{ states: LiveState[]; events: string[]; close: () => void }> {
    const answer = (await get('/api/feed')) as WebFeed
    const states: LiveState[] = []
    const events: string[] = []
    const reader: FeedReader = {
      send: (event, json) => {
        events.push(event)
        if (event === 'state') states.push(JSON.parse(json) as LiveState)
        return true
      },
      end: () => undefined,
    }
    return { states, events, close: answer.open(reader) }
  }

  it('serves the page with a content security policy that blocks foreign content', async () => {
    const { status, headers, body } = await page('/')
    expect(status).to.equal(200)
    expect(new TextDecoder().decode(body as Uint8Array)).to.equal('page')
    expect(headers['content-security-policy']).to.match(/default-src 'none'.*frame-ancestors 'none'/)
    expect(headers['x-content-type-options']).to.equal('nosniff')
    expect((await page('/../package.json')).status).to.equal(404)
    expect((await page('/', 'POST')).status).to.equal(400)
  })

  it('serves all readers from one status request', async () => {
    const feeds = await Promise.all(Array.from({ length: 10 }, feed))
    await until('everybody knows', () => feeds.every(({ states }) => states.at(-1)?.contact === 'live'))
    expect(feeds[0]?.events.slice(0, 2)).to.deep.equal(['history', 'state'])
    expect(feeds[0]?.states.at(-1)?.point).to.include({ short: 1, repair: 7 })
    expect(cluster.calls).to.be.lessThan(5)
    for (const { close } of feeds) close()
  })

  it('refuses a feed over the limit, and accepts another when one closes', async () => {
    const open = await Promise.all(Array.from({ length: 64 }, feed))
    expect((await page('/api/feed')).status).to.equal(503)
    open[0]?.close()
    open[0] = await feed()
    for (const { close } of open) close()
  })

  it('keeps the last status and its time while there is no leader, and recovers automatically', async () => {
    const { states, close } = await feed()
    await until('it is live', () => states.at(-1)?.contact === 'live')
    cluster.down = 'no-quorum'
    await until('nobody leads', () => states.at(-1)?.contact === 'no-quorum')
    const lost = states.at(-1) as LiveState
    expect(lost.status?.verdict).to.equal('healthy')
    expect(lost.statusMs).to.be.lessThan(lost.nowMs)
    expect(lost.reason).to.match(/no meta node leads/)
    expect(lost.survey).to.have.lengthOf(1)
    expect(lost.point).to.deep.equal({ atMs: lost.nowMs, short: null, repair: null, service: null })
    expect(lost.choice).to.equal(undefined)
    cluster.newerChanges = 'b has newer changes: start b'
    await until('it names the choice', () => states.at(-1)?.choice?.startsWith('b has newer changes: start b; restore'))
    cluster.newerChanges = undefined
    cluster.down = 'unreachable'
    await until('nobody answers', () => states.at(-1)?.contact === 'unreachable')
    cluster.down = 'no'
    await until('it is live again', () => states.at(-1)?.contact === 'live')
    close()
  })

  it('polls continuously while there is no leader, however long each poll takes', async () => {
    const { states, close } = await feed()
    await until('it is live', () => states.at(-1)?.contact === 'live')
    cluster.patienceMs = 500
    cluster.down = 'no-quorum'
    await until('nobody leads', () => states.at(-1)?.contact === 'no-quorum')
    // Unlike the time, this count does not jump after a stall of the process.
    let periods = 0
    const timer = setInterval(() => periods++, cluster.patienceMs).unref()
    cluster.down = 'no'
    await until('it is live again', () => states.at(-1)?.contact === 'live')
    clearInterval(timer)
    expect(periods).to.be.below(5)
    close()
  })
})
