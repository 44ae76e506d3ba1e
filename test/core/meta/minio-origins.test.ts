/** Which MinIO-compatible buckets allow every origin. */

import { expect } from 'chai'
import { bucketKeys, bucketSettingsRecord, noSettings } from '../../../src/core/meta/schema/bucket-settings.ts'
import { World } from './world.ts'

describe('the origins of a MinIO-compatible bucket', () => {
  it('stay closed through an upgrade, and open only when the setting is turned on afterwards', () => {
    const world = World.founded(3, 5)
    const allowsAfter = (state: 'on' | 'off'): boolean | undefined => {
      const change = state === 'on' ? { minioCompatible: true, removed: [] } : { removed: ['minioCompatible' as const] }
      world.ok({ kind: 'configureBucket', name: 'photos', change: { set: noSettings, documents: [], ...change } })
      return world.get(bucketKeys.settings('photos'), bucketSettingsRecord)?.allowsAllOrigins
    }
    expect(allowsAfter('on')).to.equal(undefined)
    world.ok({ kind: 'raiseVersion', version: 6 })
    expect((['on', 'off', 'on', 'on', 'off'] as const).map(allowsAfter)).to.eql([
      undefined,
      undefined,
      true,
      true,
      undefined,
    ])
  })
})
