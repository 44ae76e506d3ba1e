/** How Node.js gets into a release. test/long/package builds and installs whole packages. */

import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { put } from '../../tools/package/files.ts'
import { copyRuntime, relocated } from '../../tools/package/runtime.ts'
import { releaseVersion } from '../../tools/package/tree.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

describe('the parts of a package', () => {
  const at = temporaryDirectory()

  it("replaces the builder's directory in libcrypto, and moves no string", () => {
    const library = Buffer.from('a\0OPENSSLDIR: "/tmp/é/ssl"\0-I/tmp/é/x /tmp/é\0z')
    expect(relocated(library).toString()).to.equal('a\0OPENSSLDIR: "/etc/ssl"\0\0\0\0-I/etc/x /etc\0\0\0\0\0\0\0z')
    const other = readFileSync('/bin/sh')
    expect(relocated(other).equals(other)).to.equal(true)
    expect(() => relocated(Buffer.from('OPENSSLDIR: "/n/ssl"\0'))).to.throw('a longer path')
  })

  it('refuses a directory without Node.js 24', () => {
    expect(() => copyRuntime(at(), at('copy'))).to.throw('has no bin/node')
    put(at('bin/node'), '#!/bin/sh\necho v22.1.0', 0o755)
    expect(() => copyRuntime(at(), at('copy'))).to.throw('has Node.js v22.1.0')
  })

  it('takes only a version that is safe in a path and in a script', () => {
    expect(releaseVersion('1.2.3+1')).to.equal('1.2.3+1')
    for (const text of ['', '../1.2.3', '1.2.3 x', '1.2.3\n'])
      expect(() => releaseVersion(text)).to.throw('not a version')
  })
})
