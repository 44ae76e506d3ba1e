/** A drill leaves nothing behind in a live cluster, even if its clean-up fails or is interrupted. */

import { expect } from 'chai'
import { createNodeClock } from '../../src/drivers/system/clock.ts'
import { type DrillWorld, runDrill } from '../../src/drills/run.ts'
import type { Scenario } from '../../src/drills/scenario.ts'
import { StoreError } from '../../src/model/errors.ts'
import type { FaultAction } from '../../src/ports/fault-injector.ts'

const node = (id: string) => {
  const disk = { number: 1, state: 'ok', reason: '', heard: true, reconciled: true, freeForNewBytes: 1 }
  return { id, zone: 'a', health: 'up', mode: 'active', disks: [disk] }
}

/** Pauses a node and fails. */
const scenario: Scenario = {
  name: 'pause-and-fail',
  title: '',
  about: '',
  needs: ['pause', 'resume'],
  recorded: true,
  selectTargets: () => ({ storage: ['s1'], meta: [] }),
  play: async (stage, { storage }) => {
    await stage.act('pause', storage)
    throw new StoreError('NOT_FOUND', 'nothing was found')
  },
}

describe('drills: cleaning up', () => {
  const done: string[] = []
  let buckets: Set<string>
  let chunks: { total: number; full: number; lost: number }
  let interrupt: AbortController
  /** Called when a node is to be resumed. */
  let resume: () => void
  /** Called on a status request after that. */
  let asked: () => void

  function world(): DrillWorld {
    const objects = new Set<string>()
    const status = async (): Promise<unknown> => {
      if (done.includes('resume')) asked()
      return { canLose: 1, chunks, incidents: [], meta: [], nodes: ['s1', 's2', 's3'].map(node) }
    }
    const store = {
      admin: { status },
      put: async (_bucket: string, key: string) => void objects.add(key),
      get: async () => {
        throw new StoreError('NOT_FOUND', 'not kept')
      },
      delete: async (_bucket: string, key: string) => void objects.delete(key),
      list: async function* () {
        yield* [...objects].map((key) => ({ key }))
      },
      buckets: {
        create: async (name: string) => void buckets.add(name),
        delete: async (name: string) => void buckets.delete(name),
      },
    }
    const act = async (action: FaultAction): Promise<void> => {
      if (action === 'resume') resume()
      done.push(action)
    }
    const hands = { abilities: new Set(scenario.needs), act, cpuMs: async () => new Map() }
    const parts = { clock: createNodeClock(), store, hands, about: 'a test', settings: [], disposable: false }
    return parts as unknown as DrillWorld
  }

  const run = async (): Promise<string> => {
    const request = { scenario: scenario.name, warmMs: 1, measureMs: 1 }
    return runDrill(world(), scenario, request, () => undefined, interrupt.signal).then(
      () => 'done',
      (error: Error) => error.message,
    )
  }

  beforeEach(() => {
    done.length = 0
    buckets = new Set()
    chunks = { total: 1, full: 1, lost: 0 }
    interrupt = new AbortController()
    resume = () => undefined
    asked = () => undefined
  })

  it('removes its bucket when interrupted while waiting for the cluster to become healthy', async () => {
    resume = () => {
      chunks = { total: 1, full: 0, lost: 0 }
    }
    asked = () => interrupt.abort(new StoreError('CANCELLED', 'interrupted'))
    expect(await run()).to.equal('nothing was found')
    expect(done).to.deep.equal(['pause', 'resume'])
    expect([...buckets]).to.deep.equal([])
  })

  it('retries restoring a node, because Ctrl-C may have killed the fault command', async () => {
    let tries = 0
    resume = () => {
      if (++tries === 1) throw new StoreError('UNAVAILABLE', 'ended by SIGINT')
    }
    expect(await run()).to.equal('nothing was found')
    expect(done).to.deep.equal(['pause', 'resume'])
  })

  it('names the node that it could not restore, and still removes its bucket', async () => {
    resume = () => {
      throw new StoreError('UNAVAILABLE', 'no way there')
    }
    expect(await run()).to.equal('clean-up is incomplete (s1): no way there')
    expect([...buckets]).to.deep.equal([])
  })
})
