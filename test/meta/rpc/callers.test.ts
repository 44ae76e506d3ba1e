/** Pending reads are dropped when the client disconnects, cancels or times out. */

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect } from 'chai'
import type { holdfast } from '../../../src/wire/messages.ts'
import { id, MetaKit, type TestSession } from '../kit.ts'
import { turn } from '../../support/turns.ts'

type Request = Omit<holdfast.v1.MetaRequest.$Properties, 'call'>

const reads: readonly Request[] = [
  { listObjects: { bucket: 'photos' } },
  { listBuckets: {} },
  { openObject: { bucket: 'photos', key: 'cat' } },
  { statChunk: { id: 65_536 } },
  { listQuotas: {} },
]
/** Calls in flight on one session. */
const sessionCallsMax = 1_024

describe('abandoned calls', () => {
  let kit: MetaKit
  let session: TestSession
  /** Releases all pending barriers. */
  let pass: () => void
  /** Images of the state that were opened for a read. */
  let images: number

  beforeEach(async () => {
    kit = await MetaKit.open()
    session = kit.session()
    const passed = new Promise<void>((resolve) => {
      pass = resolve
    })
    kit.catchUp = () => passed
    images = 0
    const open = kit.machine.snapshotQueries.bind(kit.machine)
    kit.machine.snapshotQueries = () => {
      images++
      return open()
    }
  })

  /** Sends calls 1 to `count`, of every kind of read. */
  function ask(count: number, more: Request = {}): void {
    for (let call = 1; call <= count; call++) session.request({ ...reads[call % reads.length], ...more, call })
  }

  /** Asserts that all calls have ended and that none read the state, even after the barriers were released. */
  async function expectDropped(): Promise<void> {
    await kit.service.drain()
    pass()
    await turn()
    expect(images).equal(0)
  }

  it('drops all reads of a stream that has ended', async () => {
    ask(sessionCallsMax)
    session.break()
    await expectDropped()
    expect(session.replies).deep.equal([])
  })

  it('drops a cancelled read and frees its slot', async () => {
    ask(sessionCallsMax)
    session.request({ ...reads[0], call: 5_000 })
    expect((await session.until(1))[0]?.error?.code).equal('OVERLOADED')
    for (let call = 1; call <= sessionCallsMax; call++) session.request({ call, cancel: true })
    const replies = (await session.until(1 + sessionCallsMax)).slice(1)
    expect(new Set(replies.map(({ error }) => `${error?.code} ${error?.definite}`))).deep.equal(
      new Set(['CANCELLED true']),
    )
    session.request({ call: 5_001, versionStatus: {} })
    expect((await session.until(2 + sessionCallsMax)).at(-1)?.body).equal('versionStatus')
    await expectDropped()
  })

  it('drops a read at its deadline, and no earlier', async () => {
    ask(10, { timeoutMs: 700 })
    session.request({ ...reads[0], call: 11, timeoutMs: 300 })
    session.request({ ...reads[0], call: 12 })
    kit.clock.advance(299)
    session.request({ call: 13 })
    expect((await session.until(1)).map(({ call }) => call)).deep.equal([13])
    kit.clock.advance(1)
    expect((await session.until(2)).at(-1)).deep.include({ call: 11 })
    kit.clock.advance(400)
    const late = (await session.until(12)).slice(1)
    expect(late.map(({ error }) => error?.code)).deep.equal(late.map(() => 'TIMEOUT'))
    session.request({ call: 12, cancel: true })
    await expectDropped()
  })

  it('keeps nothing of dropped reads in memory', () => {
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc') as () => void
    const usedBytes = (): number => {
      collect()
      return process.memoryUsage().heapUsed
    }
    const prefix = 'x'.repeat(30_000)
    const before = usedBytes()
    for (let call = 1; call <= sessionCallsMax; call++) {
      session.request({ call, listObjects: { bucket: 'photos', prefix: `${prefix}${call}` } })
    }
    expect(usedBytes() - before).greaterThan(20e6)
    session.break()
    return turn().then(() => {
      expect(usedBytes() - before).lessThan(5e6)
    })
  })

  it('still applies commands, and answers them if the client is listening', async () => {
    let release = (): void => undefined
    kit.hold = new Promise((resolve) => {
      release = resolve
    })
    const gone = kit.session()
    gone.request({ call: 1, createBucket: { name: 'first', commitId: id(1) } })
    gone.break()
    session.request({ call: 1, createBucket: { name: 'second', commitId: id(2) }, timeoutMs: 10 })
    session.request({ call: 1, cancel: true })
    kit.clock.advance(20)
    release()
    expect((await session.until(1))[0]?.createBucket?.bucket?.name).equal('second')
    pass()
    session.request({ call: 2, listBuckets: {} })
    const { listBuckets } = (await session.until(2))[1] as holdfast.v1.MetaReply
    expect(listBuckets?.buckets.map(({ name }) => name)).deep.equal(['first', 'photos', 'second'])
  })
})
