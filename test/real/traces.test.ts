/** Traces of real processes with a real OpenTelemetry SDK, set up as in docs/operating/monitoring.md#traces. */

import { resolve } from 'node:path'
import { expect } from 'chai'
import { TestCluster } from '../support/cluster.ts'
import { type Ended, spawnCli, until } from '../support/processes.ts'
import { type CollectedSpan, TraceCollector } from '../support/fakes/trace-collector.ts'

const chunkPut = 'holdfast.v1.Storage/PutChunk'
const chunkGet = 'holdfast.v1.Storage/GetChunk'

describe('traces of real processes', () => {
  const collector = new TraceCollector()
  let cluster: TestCluster

  before(async () => {
    await collector.start()
    cluster = await TestCluster.start({ meta: 1, storage: 3, env: collector.env })
    await cluster.ok(['mb', 'photos'])
  })

  after(async () => {
    await cluster?.stop()
    await collector.close()
  })

  /** All spans collected so far of the trace that contains a span with this name. */
  function traceWith(name: string): readonly CollectedSpan[] {
    const trace = collector.spans.find((span) => span.name === name)?.trace
    return collector.spans.filter((span) => span.trace === trace)
  }

  it('follow a put and a get from the program to the disks', async () => {
    const program = resolve('dist/test/support/clients/traced-program.js')
    const ended = await spawnCli([cluster.meta.join(',')], { cli: program, env: collector.env }).ended
    expect(ended.code, ended.stderr).to.equal(0)
    const wanted = [
      'holdfast get < job',
      'holdfast put < job',
      'holdfast read < holdfast get',
      'holdfast.v1.Meta/CheckCommit < holdfast put',
      'holdfast.v1.Meta/Commit < holdfast put',
      'holdfast.v1.Meta/OpenObject < holdfast get',
      `${chunkGet} < holdfast read`,
      `${chunkPut} s1 < holdfast put`,
      `${chunkPut} s2 < holdfast put`,
      `${chunkPut} s3 < holdfast put`,
      'job < ',
    ]
    /** The distinct spans of the trace. On a slow machine a call may be retried. */
    const shape = (): string[] => {
      const spans = traceWith('job')
      const names = new Map(spans.map(({ id, name }) => [id, name]))
      const all = spans.map(({ name, parent, attributes }) => {
        const who = name === chunkPut ? `${name} ${attributes['holdfast.node']}` : name
        return `${who} < ${names.get(parent) ?? parent}`
      })
      return [...new Set(all)].sort()
    }
    await until('the spans of all processes', () => wanted.every((one) => shape().includes(one)))
    expect(shape()).to.deep.equal(wanted)
    const spans = traceWith('job')
    const put = spans.find(({ name }) => name === 'holdfast put')
    for (const { events, attributes } of spans.filter(({ name }) => name === chunkPut)) {
      expect(events).to.include('received')
      expect(attributes['holdfast.trace']).to.equal(put?.attributes['holdfast.trace'])
      expect(attributes['service.name']).to.equal('holdfast')
    }
  })

  it('show what a command did, also when it failed, and nothing of a command without an SDK', async () => {
    const quiet = await cluster.run(['put', '-', 'photos/quiet'], 'nobody records this')
    expect(quiet.code, quiet.stderr).to.equal(0)
    const traced = async (...args: string[]): Promise<Ended> =>
      await spawnCli([...args, '--meta', cluster.meta.join(',')], { env: collector.env }).ended
    const put = await traced('put', 'README.md', 'photos/readme')
    expect(put.code, put.stderr).to.equal(0)
    await until('the trace of the put', () => {
      const root = collector.spans.find(({ name, parent }) => name === 'holdfast put' && parent === '')
      return collector.spans.some(({ name, parent }) => name === chunkPut && parent === root?.id)
    })
    const { code, stderr } = await traced('stat', 'photos/nothing', '--verbose')
    expect(code, stderr).to.equal(3)
    // NOT_FOUND is not a failure of the node.
    const asked = await until('the span of the node', () =>
      traceWith('holdfast stat').find((span) => span.attributes['rpc.response.status_code'] === 'NOT_FOUND'),
    )
    expect(asked.failed).to.equal(false)
    const stat = collector.spans.find(({ id }) => id === asked.parent)
    expect(stat).to.include({ name: 'holdfast stat', failed: true })
    expect(stat?.attributes['error.type']).to.equal('NOT_FOUND')
    expect(stderr).to.contain(`trace ${stat?.attributes['holdfast.trace']}`)
    // Every node span has a client span as its parent, so the untraced command produced none.
    const ids = new Set(collector.spans.map(({ id }) => id))
    const alone = collector.spans.filter(({ name, parent }) => name.startsWith('holdfast.v1.') && !ids.has(parent))
    expect(alone.map(({ name }) => name)).to.deep.equal([])
  })
})
