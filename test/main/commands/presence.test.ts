/** The check for running nodes before metadata is restored or recovered. */

import { expect } from 'chai'
import { listenAdmin } from '../../../src/drivers/http/http-admin.ts'
import type { HttpServer } from '../../../src/drivers/http/http-listen.ts'
import { adminPortOffset } from '../../../src/model/address.ts'
import { checkNoLiveLeader } from '../../../src/main/commands/presence.ts'

const [own, other] = ['a'.repeat(32), 'b'.repeat(32)]

describe('a storage node that has contact with a leader', () => {
  const pages: HttpServer[] = []

  // The first call of a process loads what it needs, which takes seconds on a busy machine.
  before(async () => {
    const address = await serve(own)
    await fetch(`http://127.0.0.1:${Number(address.split(':')[1]) + adminPortOffset}/livez`)
  })

  afterEach(async () => {
    await Promise.all(pages.splice(0).map((page) => page.close()))
  })

  /** A node that serves `cluster`; resolves to its address. */
  const serve = async (cluster: string | undefined): Promise<string> => {
    const page = await listenAdmin('127.0.0.1', 0, {
      notReady: () => undefined,
      metrics: () => '',
      cluster: () => cluster,
    })
    pages.push(page)
    return `127.0.0.1:${page.port - adminPortOffset}`
  }
  const look = async (...storage: string[]): Promise<{ told: string[]; refused: string }> => {
    const told: string[] = []
    const refused = await checkNoLiveLeader('restore', storage, own, (line) => told.push(line)).then(
      () => '',
      (error: Error) => error.message,
    )
    return { told, refused }
  }

  it('is ignored with a note when it now serves another cluster', async () => {
    const foreign = await serve(other)
    const { told, refused } = await look(foreign)
    expect(refused).to.equal('')
    expect(told).to.have.length(1)
    expect(told[0]).to.include(foreign).and.to.include(other)
  })

  it('blocks a recovery that would take it from its cluster, even if it is too old to report its cluster id', async () => {
    for (const cluster of [own, undefined]) {
      const [foreign, address] = [await serve(other), await serve(cluster)]
      const { told, refused } = await look(foreign, address)
      expect(refused).to.include(address)
      expect(told).to.have.length(1)
    }
  })
})
