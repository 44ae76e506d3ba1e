/** How Node.js gets into a release. test/long/package builds and installs whole packages. */

import { execFileSync, spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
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

  it('refuses a directory without Node.js 26', () => {
    expect(() => copyRuntime(at(), at('copy'))).to.throw('has no bin/node')
    put(at('bin/node'), '#!/bin/sh\necho v22.1.0', 0o755)
    expect(() => copyRuntime(at(), at('copy'))).to.throw('has Node.js v22.1.0')
  })

  it('takes only a version that is safe in a path and in a script', () => {
    expect(releaseVersion('1.2.3+1')).to.equal('1.2.3+1')
    for (const text of ['', '../1.2.3', '1.2.3 x', '1.2.3\n'])
      expect(() => releaseVersion(text)).to.throw('not a version')
  })

  it('unpacks a download only if it has the pinned checksum, and fetches it once', () => {
    put(at('package/file'), 'content')
    execFileSync('tar', ['-czf', 'a.tgz', 'package'], { cwd: at() })
    put(at('bin/npm'), '#!/bin/sh\nuntil [ "$1" = --pack-destination ]; do shift; done; cp a.tgz "$2"', 0o755)
    const fetch = (content: string | Buffer): SpawnSyncReturns<string> => {
      const integrity = `sha512-${createHash('sha512').update(content).digest('base64')}`
      const options = { cwd: at(), env: { PATH: `${at('bin')}:/usr/bin:/bin` }, encoding: 'utf8' } as const
      return spawnSync('sh', [resolve('tools/package/fetch.sh'), 'a@1', integrity, 'a'], options)
    }
    expect(fetch('other').stderr).to.include('a@1 has the wrong checksum')
    expect(existsSync(at('a'))).to.equal(false)
    expect(fetch(readFileSync(at('a.tgz')))).to.include({ status: 0 })
    expect(readFileSync(at('a/file'), 'utf8')).to.equal('content')
    put(at('bin/npm'), '#!/bin/sh\nexit 1', 0o755)
    expect(fetch(readFileSync(at('a.tgz')))).to.include({ status: 0 })
    expect(fetch('other').stderr).to.include('npm cannot download a@1')
  })

  it('refuses a wrong option of the build script before its first step', () => {
    const refusals = { '--arch=mips': 'must be amd64 or arm64', '--out': 'needs a value', '--fast': 'unknown argument' }
    for (const [option, message] of Object.entries(refusals)) {
      const { status, stderr } = spawnSync(resolve('tools/build-package.sh'), [option], { encoding: 'utf8' })
      expect(status).to.equal(2)
      expect(stderr).to.include(message).and.not.include('[1/5]')
    }
  })
})
