/** The end of a test of a failure: `fsck --deep` reads every copy from its disk, and finds nothing wrong. */

import { expect } from 'chai'
import type { Fsck } from '../../src/sdk/api/maintenance-types.ts'
import type { TestCluster } from './cluster.ts'
import { until } from './processes.ts'

/** Waits until every chunk has its `copies`; then `fsck --deep` must have read them all, and say `whole`. */
export async function expectWhole(cluster: TestCluster, copies = 3): Promise<void> {
  await cluster.untilFull()
  const report = await until('"fsck --deep" has read every copy', async () => {
    const { code, stdout, stderr } = await cluster.run(['fsck', '--deep', '--json'])
    // Nobody leads yet, or not every node has come to the new leader.
    if (code === 5) throw new Error(stderr + stdout)
    const answer = JSON.parse(stdout) as Fsck
    if (answer.verdict === 'degraded') throw new Error(stdout)
    // A bad copy is not waited out: it is repaired once it is found, and the next check would not tell of it.
    return { code, ...answer }
  })
  expect(report, JSON.stringify(report)).to.include({ code: 0, verdict: 'whole', short: 0, lost: 0, copiesUnread: 0 })
  expect(report.chunks).to.be.greaterThan(0)
  expect(report.copiesRead).to.be.at.least(copies * report.chunks)
}
