/** The CA rotation of docs/operating/processes.md, on real nodes under load. */

import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Store } from '../../../src/sdk/api/types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { codeOf } from '../../support/outcomes.ts'
import { runCli, until } from '../../support/processes.ts'

describe('a CA rotation', () => {
  let cluster: TestCluster
  before(async () => {
    cluster = await TestCluster.start({ meta: 3, storage: 3, secure: true })
  })
  after(() => cluster.stop())

  async function cert(...args: string[]): Promise<void> {
    const { code, stderr } = await runCli(['cert', ...args])
    expect(code, stderr).equal(0)
  }

  const reloads = (id: string): number => cluster.node(id).running?.output().split('certificates reloaded').length ?? 0

  /** Runs `change`, and waits until these nodes have found it by polling. */
  async function reloaded(nodes: readonly { readonly id: string }[], change: () => unknown): Promise<void> {
    const before = nodes.map(({ id }) => reloads(id))
    await change()
    await until('the nodes reload', () => nodes.every(({ id }, i) => reloads(id) > (before[i] ?? 0)))
  }

  it('needs no restart and fails no request', async () => {
    const old = cluster.certificates
    const next = join(cluster.directory, 'new')
    const ca = join(old, 'ca.pem')
    const oldCa = join(cluster.directory, 'old-ca.pem')
    copyFileSync(ca, oldCa)
    await cert('init', '--dir', next, '--rotate', old)
    await reloaded(cluster.nodes, () => copyFileSync(join(next, 'ca.pem'), ca))

    const store = await cluster.connect()
    await store.buckets.create('photos')
    const failures: string[] = []
    const load = { rounds: 0, isRunning: true }
    async function work(client: Store, bytes: number): Promise<void> {
      while (load.isRunning) {
        const body = Buffer.alloc(bytes, load.rounds++)
        try {
          await client.put('photos', `size-${bytes}`, body)
          expect(body.equals(await (await client.get('photos', `size-${bytes}`)).bytes())).equal(true)
        } catch (error) {
          failures.push(String(error))
        }
      }
    }
    const working = Promise.all([work(store, 100), work(store, 300_000)])
    try {
      for (const node of cluster.nodes) {
        await reloaded([node], async () => {
          await cert('issue', node.kind, node.id, '--dir', next, '--host', '127.0.0.1')
          for (const name of [`${node.kind}-${node.id}.key`, `${node.kind}-${node.id}.pem`]) {
            copyFileSync(join(next, name), join(old, name))
          }
        })
      }
      await reloaded(cluster.nodes, () => copyFileSync(join(next, 'ca-new.pem'), ca))
      const rounds = load.rounds
      await until('more requests', () => load.rounds > rounds + 200)
      await cluster.untilFull()
    } finally {
      load.isRunning = false
      await working
      await store.close()
    }
    expect(failures).deep.equal([])
    const listed = cluster.connect({ ca: oldCa }).then(async (stale) => {
      try {
        await stale.buckets.list()
      } finally {
        await stale.close()
      }
    })
    expect(await codeOf(listed)).equal('TLS_FAILED')
  })
})
