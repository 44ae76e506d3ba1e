/** `store.undo` lists and takes back what a model has lost, whatever the bucket's past and settings are. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { UndoScope, UndoStepOptions } from '../../../src/sdk/undo/restore-types.ts'
import { byForm } from '../../support/form.ts'
import { simulated } from '../objects/kit.ts'
import { mark, weekMs } from '../rewind/kit.ts'
import { change, Model, present, read, type State } from '../rewind/model.ts'

const scenario = fc.record({
  past: fc.array(change, { minLength: 4, maxLength: 12 }),
  mistake: fc.uniqueArray(change, { minLength: 2, selector: ({ key }) => key }),
  versioning: fc.constantFrom('never', 'later', 'at once'),
  limit: fc.constantFrom(1, 2, 3, 1000),
})

async function finish(store: Store, scope: UndoScope, options: UndoStepOptions): Promise<string[]> {
  const lines: string[] = []
  let after: string | undefined
  do {
    const step = await store.undo.step(scope, { ...options, after })
    expect(step.isComplete, JSON.stringify(step)).to.equal(true)
    lines.push(...step.outcomes.map(({ key, action }) => `${action} ${key}`))
    after = step.next
  } while (after !== undefined)
  return lines
}

async function deleted(store: Store, scope: UndoScope, limit: number): Promise<State> {
  const state: State = {}
  let after: string | undefined
  do {
    const page = await store.undo.list(scope, { limit, after, delimiter: '/' })
    for (const entry of page.entries) {
      if (entry.kind === 'prefix') Object.assign(state, await deleted(store, { ...scope, prefix: entry.key }, limit))
      if (entry.kind === 'deleted') state[entry.key] = await read(store, scope.bucket, entry.key, entry.versionId)
    }
    after = page.next
  } while (after !== undefined)
  return state
}

describe('store.undo', () => {
  const test = simulated('required')

  it('lists the deleted keys and undoes a burst as a model does', async () => {
    let [runs, restored] = [0, 0]
    const property = fc.property(scenario, ({ past, mistake, versioning, limit }) =>
      test(async ({ store, cluster }) => {
        await store.admin.undo.set({ periodMs: weekMs })
        const bucket = `model-${runs++}`
        await store.buckets.create(bucket, { config: versioning === 'at once' ? { versioning: 'Enabled' } : {} })
        const model = new Model(store, bucket)
        const everWritten = new Set<string>()
        for (const one of past) {
          await model.play(one, versioning !== 'never')
          for (const key of Object.keys(model.state)) everWritten.add(key)
        }
        await cluster.sleep(11_000)
        const [before, sinceMs] = [model.state, await mark(store, bucket)]
        for (const one of mistake) await model.play(one, versioning !== 'never')
        const [scope] = (await store.undo.scopes(bucket)) as [UndoScope]
        const listed = await deleted(store, scope, limit)
        expect(Object.keys(listed)).to.have.members([...everWritten].filter((key) => !(key in model.state)))
        for (const key of Object.keys(before)) if (key in listed) expect(listed[key]).to.equal(before[key])
        const bursts = (await store.undo.bursts(scope)).bursts.filter(({ firstMs }) => firstMs > sinceMs)
        for (const burst of bursts) {
          const plan = await finish(store, scope, { burst, limit, dryRun: true })
          expect(await finish(store, scope, { burst, limit })).to.eql(plan)
          restored += plan.length
        }
        expect(await present(store, bucket)).to.eql({ ...model.state, ...before })
        await finish(store, scope, { limit })
        expect(Object.keys(await present(store, bucket))).to.include.members([...everWritten])
        expect(await deleted(store, scope, limit)).to.eql({})
      })(),
    )
    await fc.assert(property, { numRuns: byForm(20, 200) })
    expect(restored).to.be.above(5)
  })

  it(
    'reads a key with more versions than a page',
    test(async ({ store, cluster, bucket }) => {
      await store.admin.undo.set({ bucket, periodMs: weekMs })
      for (const key of ['a', 'hot', 'z']) await store.put(bucket, key, 'good')
      await cluster.sleep(2000)
      await store.put(bucket, 'a', 'bad')
      await store.put(bucket, 'hot', 'bad')
      await Promise.all(
        Array.from({ length: 1100 }, (_, at) => store.put(bucket, 'hot', '', { contentType: `a/${at}` })),
      )
      await store.put(bucket, 'z', 'bad')
      const [scope] = (await store.undo.scopes(bucket)) as [UndoScope]
      const { bursts } = await store.undo.bursts(scope)
      expect(bursts.reduce((sum, { overwrites }) => sum + overwrites, 0)).to.equal(1103)
      const [key] = (await store.undo.scopes(bucket, { prefix: 'hot', exact: true })) as [UndoScope]
      expect(await store.undo.bursts(key)).to.include({ omitted: 101 })
      const page = await store.undo.list(scope)
      expect(page.entries.map((entry) => entry.key)).to.eql(['a'])
      expect((await store.undo.list(scope, { after: page.next })).entries.map((entry) => entry.key)).to.eql(['hot'])
    }),
  )

  it(
    'refuses a burst that would select more than it has shown',
    test(async ({ store, bucket }) => {
      await store.admin.undo.set({ bucket, periodMs: weekMs })
      await store.put(bucket, 'a', 'good')
      await store.delete(bucket, 'a')
      const [scope] = (await store.undo.scopes(bucket)) as [UndoScope]
      const [burst] = (await store.undo.bursts(scope)).bursts
      for (const wrong of [
        { firstMs: undefined },
        { folder: 1 },
        { except: null },
        { except: [{}] },
        { kind: 'steady' },
      ]) {
        const code = await store.undo
          .step(scope, { burst: { ...burst, ...wrong } as never })
          .catch((error) => error.code)
        expect(code, JSON.stringify(wrong)).to.equal('INVALID_ARGUMENT')
      }
    }),
  )
})
