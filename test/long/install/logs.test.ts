/**
 * Nodes log one JSON object per line. A healthy cluster logs no `warn` or `error`, so those levels are safe to alert
 * on.
 */

import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import { writeConcerns } from '../../../src/model/states.ts'
import { TestCluster, type TestNode } from '../../support/cluster.ts'
import { content } from '../../support/content.ts'
import { flipByte } from '../../support/disk/damage.ts'
import { codeOf } from '../../support/outcomes.ts'

interface Line {
  readonly time: string
  readonly level: string
  readonly event: string
  readonly by: string
  readonly trace?: string
  readonly code?: string
}

function linesOf({ running }: TestNode): Line[] {
  const lines = (running?.output() ?? '').split('\n').filter((line) => line !== '')
  return lines.map((line) => JSON.parse(line) as Line)
}

describe('logs of a healthy cluster', () => {
  let cluster: TestCluster

  before(async () => {
    // Stopped nodes are not reported as down within this test.
    cluster = await TestCluster.start({ metaFlags: ['--stop-grace', '10m'] })
  })

  after(async () => {
    await cluster?.stop()
  })

  it('have no warning and no error from start to stop, under puts, gets and deletes', async () => {
    const store = await connect({ meta: [...cluster.meta] })
    await store.buckets.create('bucket')
    const large = content(3, 9_000_005)
    for (const write of writeConcerns) {
      await store.put('bucket', `small-${write}`, 'some bytes', { write })
      await store.put('bucket', `large-${write}`, large, { write })
      expect((await (await store.get('bucket', `large-${write}`)).bytes()).length).to.equal(large.length)
    }
    // Client errors must not be logged as warnings.
    expect(await codeOf(store.get('bucket', 'nothing'))).to.equal('NOT_FOUND')
    expect(await codeOf(store.put('bucket', 'small-all', 'x', { ifAbsent: true }))).to.equal('CONDITION_FAILED')
    for await (const { key } of store.list('bucket')) await store.delete('bucket', key)
    await store.close()
    await cluster.ok(['meta', 'transfer'])
    await cluster.ok(['status'])
    const nodes = [...cluster.nodes].sort((a, b) => (a.kind === 'storage' ? 0 : 1) - (b.kind === 'storage' ? 0 : 1))
    for (const node of nodes) {
      node.running?.child.kill('SIGTERM')
      expect((await node.running?.ended)?.code, node.id).to.equal(0)
    }
    for (const node of cluster.nodes) {
      const lines = linesOf(node)
      expect(lines.length, node.id).to.be.greaterThan(1)
      for (const line of lines) {
        expect(line.by, JSON.stringify(line)).to.equal(node.id)
        expect(line.level, JSON.stringify(line)).to.equal('info')
      }
    }
  })
})

describe('one operation in the logs', () => {
  let cluster: TestCluster

  before(async () => {
    cluster = await TestCluster.start({ meta: 1, storage: 1 })
  })

  after(async () => {
    await cluster?.stop()
  })

  /** Runs a failing command, and returns its stderr and the log events with its trace id. */
  async function followed(args: readonly string[], input?: Uint8Array): Promise<{ stderr: string; events: string[] }> {
    const { code, stderr } = await cluster.run([...args, '--verbose'], input)
    expect(code, stderr).to.be.greaterThan(0)
    const trace = /trace ([0-9a-f]{13})/.exec(stderr)?.[1] ?? 'no trace'
    const events = cluster.nodes.flatMap((node) =>
      linesOf(node).flatMap((line) => (line.trace === trace ? `${node.kind}: ${line.event} ${line.code ?? ''}` : [])),
    )
    return { stderr, events }
  }

  it('is followed from the client through meta and storage nodes', async () => {
    await cluster.ok(['mb', 'traced'])
    await cluster.ok(['quota', 'set', 'traced', '--bytes', '2MiB'])
    const bytes = content(12, 1_500_000)
    await cluster.ok(['put', '-', 'traced/one', '--replicas', '1'], bytes)
    const refused = await followed(['put', '-', 'traced/two', '--replicas', '1'], bytes)
    expect(refused.events, refused.stderr).to.deep.equal(['meta: call failed QUOTA_EXCEEDED'])
    expect(await flipByte(cluster.node('s1').directory, bytes.subarray(700_000, 700_032))).to.equal(true)
    const lost = await followed(['get', 'traced/one', '-', '--timeout', '15s'])
    // NOT_FOUND: the replica was quarantined before the read.
    expect(lost.events.join(), lost.stderr).to.match(/storage: chunk operation failed (?:CORRUPT|NOT_FOUND)/)
  })
})
