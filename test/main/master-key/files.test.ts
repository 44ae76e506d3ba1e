/** The files in which a meta node keeps its master keys. */

import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { toHex } from '../../../src/base/bytes.ts'
import { readListedKeys, readMasterKeys } from '../../../src/config/secrets.ts'
import { MachineFiles } from '../../../src/server/enrollment/files.ts'
import { masterKeyStore } from '../../../src/main/master-key/files.ts'
import { checkOf, newKey, oldKey } from '../../meta/keys/kit.ts'
import { enrollmentEnv } from '../../../src/main/enrollment/compose.ts'

describe('the files of the master key', () => {
  let dir: string
  beforeEach(() => (dir = mkdtempSync(join(tmpdir(), 'holdfast-keys-'))))
  afterEach(() => rmSync(dir, { recursive: true }))

  it('keep the old key of a former member that is chosen again, and stay private', async () => {
    const files = new MachineFiles(enrollmentEnv(dir))
    const file = files.pathOf('master.key')
    for (const key of [oldKey, newKey]) await files.addMasterKey(key)
    expect(files.readMasterKeys().map(checkOf)).to.eql([oldKey, newKey].map(checkOf))
    await Promise.all([1, 2, 3].map(() => masterKeyStore(file).makeFirst(newKey)))
    expect(readListedKeys(file, {}).map(checkOf)).to.eql([checkOf(newKey)])
    expect(readListedKeys(`${file}.${checkOf(oldKey)}`, {}).map(checkOf)).to.eql([checkOf(oldKey)])
    const modes = readdirSync(dirname(file)).map((name) => statSync(join(dirname(file), name)).mode & 0o777)
    expect(modes).to.eql([0o600, 0o600, 0o600])
  })

  it('list several keys, refuse a malformed line, and skip a damaged old key', () => {
    const file = join(dir, 'master.key')
    writeFileSync(file, `${toHex(oldKey)}\r\n\n${Buffer.from(newKey).toString('base64')}`)
    writeFileSync(`${file}.${'0'.repeat(16)}`, 'damaged')
    expect(readMasterKeys(file, {}).map(checkOf)).to.eql([oldKey, newKey].map(checkOf))
    writeFileSync(file, `${toHex(oldKey)}\nabc`)
    expect(() => readMasterKeys(file, {})).to.throw('malformed')
  })
})
