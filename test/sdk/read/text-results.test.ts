/** Objects read as text that are not valid text, or are too long for one string. */

import { expect } from 'chai'
import { isStoreError } from '../../../src/model/errors.ts'
import { textOf } from '../../../src/sdk/read/opened-version.ts'

function refusalOf(bytes: Uint8Array): string {
  try {
    textOf(bytes, 'get a/b')
  } catch (error) {
    if (isStoreError(error)) return `${error.code} ${error.message}`
    throw error
  }
  throw new Error('not refused')
}

describe('the text of an object', () => {
  it('is not reported as invalid when it is only too long', () => {
    expect(refusalOf(new Uint8Array(2 ** 29))).to.match(/^INVALID_ARGUMENT get a\/b: 536870912 bytes .* stream\(\)/)
    expect(refusalOf(new Uint8Array([0xff]))).to.equal('INVALID_ARGUMENT get a/b: the bytes are not UTF-8 text')
  })
})
