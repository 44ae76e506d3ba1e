/** The final check of a failure test: `fsck --deep` reads every replica and finds nothing wrong. */

import { expect } from 'chai'
import type { Fsck } from '../../src/sdk/api/maintenance-types.ts'
import type { TestCluster } from './cluster.ts'
import { until } from './processes.ts'

/** Waits until every chunk has `copies` replicas. `fsck --deep` must read them all and report `whole`. */
export async function expectWhole(cluster: TestCluster, copies = 3): Promise<void> {
  await cluster.untilFull()
  const report = await until('"fsck --deep" has read every copy', async () => {
    const { code, stdout, stderr } = await cluster.run(['fsck', '--deep', '--json'])
    // There is no leader yet, or some node has not connected to it.
    if (code === 5) throw new Error(stderr + stdout)
    const answer = JSON.parse(stdout) as Fsck
    if (answer.verdict === 'degraded') throw new Error(stdout)
    // A deleted object's chunks count until they are collected, and that can happen before their replicas are read.
    if (code === 0 && answer.verdict === 'whole' && answer.copiesRead < copies * answer.chunks) throw new Error(stdout)
    // A bad replica must fail the test now: it is repaired once found, and a retry would miss it.
    return { code, ...answer }
  })
  expect(report, JSON.stringify(report)).to.include({ code: 0, verdict: 'whole', short: 0, lost: 0, copiesUnread: 0 })
  expect(report.chunks).to.be.greaterThan(0)
  expect(report.copiesRead).to.be.at.least(copies * report.chunks)
}
