/** The advice in an error of the filesystem, which alerts repeat. */

import { expect } from 'chai'
import { fileError } from '../../src/model/disks/file-errors.ts'

describe('an error of the filesystem', () => {
  it('blames the drive or the mount where permissions cannot be the cause', () => {
    const messageOf = (code: string): string => fileError(Object.assign(new Error(code), { code }), 'write').message
    for (const code of ['EIO', 'EROFS', 'ENODEV', 'ENXIO']) expect(messageOf(code)).to.include('check the drive')
    expect(messageOf('EACCES')).to.include('permissions')
  })
})
