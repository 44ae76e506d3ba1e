/** Real storage nodes that advertise wrong addresses, and the write test of `doctor`. */

import { expect } from 'chai'
import { TestCluster } from '../support/cluster.ts'
import { freePort, until } from '../support/processes.ts'

describe('real processes: the path that clients use', function () {
  this.timeout(120_000)
  let cluster: TestCluster

  before(async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 3 })
  })

  after(() => cluster.stop())

  async function advertise(address: string, ...ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      await cluster.kill(id, 'SIGTERM')
      const { args } = cluster.node(id)
      const at = args.indexOf('--advertise')
      Object.assign(cluster.node(id), { args: [...(at < 0 ? args : args.slice(0, at)), '--advertise', address] })
      cluster.startNode(id)
    }
    await cluster.untilUp()
  }

  function untilReported(text: string): Promise<unknown> {
    return until(`status says "${text}"`, async () =>
      (await cluster.status()).codes.some(({ code, summary }) => code === 'NODE_ADDRESS' && summary.includes(text)),
    )
  }

  it('doctor writes to every node and leaves nothing behind', async () => {
    expect(await cluster.ok(['doctor'])).to.include('writing works: a test chunk was written to 3 nodes and read back')
    await until('the test chunks are deleted', async () => {
      const counts = await Promise.all(['s1', 's2', 's3'].map((id) => cluster.replicas(id)))
      return counts.every((count) => count === 0)
    })
    expect(await cluster.status()).to.deep.include({ objects: 0, verdict: 'healthy', codes: [] })
  })

  it('counts the one filesystem of all nodes once, and says so', async () => {
    const shown = await cluster.ok(['status'])
    expect(shown)
      .to.include('FILESYSTEM_SHARED: 3 disks of s1, s2, s3')
      .and.match(/^space .* on 1 filesystem$/m)
  })

  it('names an address that three nodes advertise in status, in the error of a put and in doctor', async () => {
    await cluster.ok(['mb', 'bucket'])
    const { address } = cluster.node('s1')
    await advertise(address, 's2', 's3')
    await untilReported(`s1, s2, s3 advertise the same address ${address}`)
    const put = await cluster.run(['put', '-', 'bucket/x'], 'x')
    expect(put.code).to.equal(5)
    expect(put.stderr).to.include(`cannot be reached at ${address}`)
    const doctor = await cluster.ok(['doctor'])
    expect(doctor).to.include('writing fails').and.include('node s1 answers there').and.not.include('writing works')
  })

  it('names an address at which a meta node or nothing answers', async () => {
    const unused = `127.0.0.1:${await freePort()}`
    await advertise(cluster.node('m1').address, 's2')
    await advertise(unused, 's3')
    await untilReported('where another program answers')
    await untilReported(`s3 advertises ${unused}, where no storage node answers`)
    const put = await cluster.run(['put', '-', 'bucket/x'], 'x')
    expect(put.stderr).to.match(/s[23] cannot be reached at 127/)
  })
})
