/** The check of the master key at the start of a meta node. */

import { expect } from 'chai'
import { accessDefault } from '../../../src/core/meta/schema/access-records.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { MasterKeyGuard } from '../../../src/meta/state/key-check.ts'
import { checkOf, newKey, oldKey } from './kit.ts'

describe('a meta node whose state has an earlier master key', () => {
  it('starts only if that state is from before it joined', () => {
    const points = { access: () => ({ ...accessDefault, masterKeyCheck: checkOf(oldKey) }) }
    const nothing = (): void => undefined
    const machine = { points, cluster: nothing, onAccess: nothing, onCluster: nothing }
    const guard = new MasterKeyGuard(
      { security: { crypto: nodeCrypto, masterKey: newKey } } as never,
      { machine } as never,
    )
    expect(() => guard.start(false)).to.throw(`the cluster's is ${checkOf(oldKey)}`)
    expect(() => guard.start(true)).not.to.throw()
  })
})
