/** A volume with a malformed or missing record spoils only itself. */

import { expect } from 'chai'
import { showVolumes } from '../../../src/cli/volumes/tables.ts'
import { codeOf } from '../../support/outcomes.ts'
import type { MemoryStore } from './memory-store.ts'
import { simulate, store } from './rig.ts'

type Damage = (stored: MemoryStore) => void

const text =
  (key: string, change: (old: string) => string): Damage =>
  (stored) =>
    void stored.objects.set(key, { ...stored.get(key), text: change(stored.get(key).text) })
const head = (fields: object): Damage => text('v/head', (old) => JSON.stringify({ ...JSON.parse(old), ...fields }))
const without =
  (...keys: string[]): Damage =>
  (stored) => {
    for (const key of keys) stored.objects.delete(key)
  }

const damages: Record<string, Damage> = {
  'a head that is no JSON': text('v/head', () => '{'),
  'a fence without counts': text('v/fence', () => '[]'),
  'no head': without('v/head'),
  'no fence': without('v/fence'),
  'data but no records': without('v/head', 'v/fence'),
  'an attachment without a client': head({ attachment: {} }),
  'a hold that is null': head({ holds: [null] }),
  'an impossible date': head({ createdMs: 1e99 }),
  'a source that is no text': head({ source: 5 }),
  'a format that is no number': head({ format: { valueOf: 1, toString: 1 } }),
  'too many regions': head({ size: 2 ** 40, regionBytes: 1 }),
}

describe('an unreadable volume', () => {
  for (const [what, damage] of Object.entries(damages)) {
    it(`with ${what} is listed beside the others, and can be removed`, () =>
      simulate(async (rig) => {
        const { volume, volumes } = await rig.start()
        await store(volume, 0, 2000, 1)
        await volume.close()
        await volumes.create('w', { size: 1 })
        damage(rig.store)
        expect(showVolumes(await volumes.list(), 0)).to.match(/\nv +- +- +unreadable.*\nw .*detached.*\n\nvolume /)
        expect(await codeOf(volumes.open('v'))).to.be.oneOf(['CORRUPT', 'NOT_FOUND'])
        await volumes.delete('v')
        expect([...rig.store.objects.keys()]).to.have.members(['w/head', 'w/fence'])
      }))
  }

  it('is removed only by force if it is attached or has a newer format, which fences its writer', async () => {
    const cases = { CONDITION_FAILED: text('v/fence', () => ''), INCOMPATIBLE_VERSION: head({ format: 99 }) }
    for (const [code, damage] of Object.entries(cases)) {
      await simulate(async (rig) => {
        const { volume, volumes } = await rig.start()
        damage(rig.store)
        expect(await codeOf(volumes.delete('v'))).to.equal(code)
        await volumes.delete('v', { force: true })
        expect(await codeOf(store(volume, 0, 1, 1))).to.equal('FENCED')
        expect(rig.store.list('')).to.deep.equal([])
      })
    }
  })

  it('can be removed although its name is not valid', () =>
    simulate(async (rig) => {
      const { volumes } = await rig.start()
      rig.store.objects.set('a b/head', rig.store.get('v/fence'))
      expect((await volumes.list()).map(({ state }) => state)).to.deep.equal(['unreadable', 'ready'])
      await volumes.delete('a b')
      expect(await codeOf(volumes.delete('a b'))).to.equal('INVALID_ARGUMENT')
    }))
})
