/** With undo, `store.rewind` returns a bucket to each state that a model had, whatever happened in between. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import type { Store } from '../../../src/sdk/api/types.ts'
import { simulated } from '../objects/kit.ts'
import { finish, mark, rewind, versions, weekMs } from './kit.ts'
import { change, Model, present, read, type State } from './model.ts'

const scenario = fc.record({
  phases: fc.array(fc.array(change, { minLength: 3, maxLength: 9 }), { minLength: 3, maxLength: 3 }),
  versioning: fc.constantFrom('never', 'later', 'at once'),
  deleteNewer: fc.boolean(),
  limit: fc.constantFrom(1, 2, 3, 5, 1000),
})

async function past(store: Store, bucket: string, at: number): Promise<State> {
  const state: State = {}
  for await (const entry of store.rewind.list(await store.rewind.begin(bucket, { at, readOnly: true }))) {
    state[entry.key] = entry.kind === 'object' ? await read(store, bucket, entry.key, entry.versionId) : entry.kind
  }
  return state
}

describe('store.rewind with undo', () => {
  const test = simulated('required')

  it(
    'reads, plans, reverts, reverts the revert and brings back as a model does',
    test(async ({ store }) => {
      await store.admin.undo.set({ periodMs: weekMs })
      let runs = 0
      const property = fc.property(scenario, async ({ phases, versioning, ...options }) => {
        const bucket = `model-${runs++}`
        await store.buckets.create(bucket, { config: versioning === 'at once' ? { versioning: 'Enabled' } : {} })
        const model = new Model(store, bucket)
        const marks: { at: number; state: State }[] = []
        for (const phase of phases) {
          for (const one of phase) await model.play(one, versioning !== 'never')
          marks.push({ at: await mark(store, bucket), state: model.state })
        }
        for (const { at, state } of marks.slice(0, -1)) {
          expect(await past(store, bucket, at)).to.deep.equal(state)
          const start = await store.rewind.begin(bucket, { at })
          const plan = await finish(store, start, { ...options, dryRun: true })
          expect(await present(store, bucket)).to.deep.equal(model.state)
          expect(await finish(store, start, options)).to.deep.equal(plan)
          expect(await present(store, bucket)).to.deep.equal({ ...(!options.deleteNewer && model.state), ...state })
          expect(Object.values(await finish(store, start, options))).not.to.contain.oneOf(['restore', 'delete'])
          await rewind(store, bucket, start.startedMs, { deleteNewer: true })
          expect(await present(store, bucket)).to.deep.equal(model.state)
        }
        await store.remove(bucket, (await store.listVersions(bucket)).entries)
        expect(await versions(store, bucket)).to.deep.equal([])
        await store.buckets.delete(bucket)
        const { at, state } = marks[1]!
        if (Object.keys(state).length === 0) return
        await rewind(store, bucket, at, options)
        expect(await present(store, bucket)).to.deep.equal(state)
        expect(await rewind(store, bucket, at, options)).to.deep.equal({})
      })
      await fc.assert(property, { numRuns: 20 })
    }),
  )
})
