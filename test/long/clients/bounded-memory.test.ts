/** A large object passes through the client and the nodes without being held in memory. */

import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { TestCluster } from '../../support/cluster.ts'
import { content, sha256File } from '../../support/content.ts'
import { peakResidentMiB, spawnCli } from '../../support/processes.ts'

describe('real processes: memory', () => {
  let cluster: TestCluster
  let scratch: string

  before(async () => {
    scratch = await mkdtemp(join(tmpdir(), 'holdfast-scratch-'))
    cluster = await TestCluster.start()
    await cluster.ok(['mb', 'files'])
  })

  after(async () => {
    await cluster?.stop()
    await rm(scratch, { recursive: true, force: true })
  })

  it('moves 400 MB through bounded memory on every side', async () => {
    const size = 400 << 20
    const big = join(scratch, 'big')
    await writeFile(big, content(77, size))
    const putting = spawnCli(['put', big, 'files/big', '--meta', cluster.meta.join(',')])
    let clientMiB = 0
    const watch = setInterval(() => {
      clientMiB = Math.max(clientMiB, peakResidentMiB(putting.pid) ?? 0)
    }, 20)
    const ended = await putting.ended
    clearInterval(watch)
    expect(ended.code, ended.stderr).to.equal(0)
    const back = join(scratch, 'big-back')
    await cluster.ok(['get', 'files/big', back])
    expect(await sha256File(back)).to.equal(await sha256File(big))
    expect(clientMiB, 'client').to.be.within(1, 300)
    for (const node of cluster.nodes) {
      expect(peakResidentMiB(cluster.pid(node.id)), node.id).to.be.within(1, node.kind === 'meta' ? 300 : 400)
    }
    await rm(big)
    await rm(back)
  })
})
