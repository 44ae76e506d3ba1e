/** tools/release.sh in a small repository. Its npm and Node.js record their calls, because the real steps take hours. */

import { execFileSync, spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { put } from '../../tools/package/files.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const npm = `#!/bin/sh
[ "$1" != config ] || exec echo /settings
[ "$npm_config_globalconfig" = /settings ] || exit 9
[ -n "$(find . -maxdepth 0 -perm -055)" ] || exit 9
echo "$(node --version) $*" >>"$CALLS"
for last; do :; done
case $* in
ci) mkdir node_modules ;;
*'-s package'*) echo deb >"$last/holdfast.deb" ;;
*test:release*) echo 'skipped (needs x): c' ;;
esac
case $* in *"$FAILING"*) exit "$CODE" ;; esac`

describe('the release script', () => {
  const at = temporaryDirectory()
  const majors = [20, 22, 24, 26]
  const shell = (script: string): string => execFileSync('sh', ['-ec', script], { cwd: at('repo'), encoding: 'utf8' })
  const commit = (): string => shell('git add .; git -c user.name=t -c user.email=t@test.invalid commit -qm x')

  function release(
    args: readonly string[],
    failing = 'nothing',
    code = 1,
  ): SpawnSyncReturns<string> & { calls: string } {
    put(at('calls'), '')
    const env = {
      PATH: `${at('bin')}:${process.env['PATH']}`,
      CALLS: at('calls'),
      FAILING: failing,
      CODE: String(code),
    }
    const nodes = majors.flatMap((major) => [`--node${major}`, at(`node ${major}`)])
    const ended = spawnSync(at('repo/tools/release.sh'), [...nodes, ...args], { env, encoding: 'utf8' })
    return { ...ended, calls: readFileSync(at('calls'), 'utf8') }
  }

  beforeEach(() => {
    for (const major of majors) {
      const node = `#!/bin/sh\necho v${major}.0.0`
      put(at(`node ${major}/bin/node`), node, 0o755)
    }
    put(at('bin/npm'), npm, 0o755)
    put(at('bin/id'), '#!/bin/sh\necho 0', 0o755)
    put(at('repo/tools/release.sh'), readFileSync('tools/release.sh'), 0o755)
    put(at('repo/tools/pack-release.sh'), 'echo "$1" >"$2"')
    put(at('repo/package.json'), '{\n  "version": "1.2.3",\n  "private": true\n}')
    put(at('repo/CHANGELOG.md'), '## 1.2.3\n')
    put(at('repo/.gitignore'), '.build\n')
    shell('git init -q -b main')
    commit()
  })

  it('runs every step, and then only what has not passed', () => {
    const first = release([], 'test:release')
    expect(first.status, first.stderr).to.equal(1)
    expect(first.calls.match(/^v\d+.* test(:full)?$/gm)).to.deep.equal([
      'v20.0.0 run -s test:full',
      'v22.0.0 -s test',
      'v24.0.0 -s test',
    ])
    expect(first.calls).to.match(/test:release -- --passes .*\/releases\/1\.2\.3\/passes\.jsonl\n/)
    expect(first.calls.match(/(?<=package -- --arch )\w+/g)).to.deep.equal(['amd64', 'arm64'])
    expect(first.stdout).to.include('long: failed').and.include('soak: passed')
    expect(shell('cd .build/releases/1.2.3-*; sha256sum -c SHA256SUMS').match(/: OK/g)).to.have.length(2)

    const second = release([])
    expect(second.status).to.equal(0)
    expect(second.calls)
      .to.include('test:release')
      .and.not.match(/soak|full|pack/)
    expect(second.stdout).to.match(/long: passed at \w{8}\n {2}skipped \(needs x\): c/)
  })

  it('repeats after a fix only the steps that it concerns, and starts over for another version', () => {
    const dueAfter = (path: string, text = ''): string[] => {
      expect(release([]).status).to.equal(0)
      put(at(`repo/${path}`), text)
      commit()
      return release(['--list']).stdout.match(/^\S+(?=: (due|not run))/gm) ?? []
    }
    const files = ['packages', 'fixture', 'checksums']
    expect(dueAfter('test/long/fix.ts')).to.deep.equal([...files, 'long'])
    expect(dueAfter('test/core/fix.ts')).to.deep.equal([...files, 'full-20', 'test-22', 'test-24', 'long'])
    expect(dueAfter('src/fix.ts')).to.have.length(8)
    expect(dueAfter('package.json', '{\n  "version": "1.2.4",\n  "private": true\n}')).to.have.length(8)
  })

  it('starts no step that would end too late, and does not report success while parts are left', () => {
    const { status, stdout, calls } = release(['--minutes', '9'], 'test:release', 3)
    expect(status).to.equal(3)
    expect(calls).to.match(/test:release .* --minutes 9\n/)
    expect(stdout).to.match(
      /packages: not run\nfixture: passed.*\nchecksums: not run\nfull-20: not run\ntest-22: passed/,
    )
    expect(stdout).to.match(/long: parts are left.*\nsoak: not run/)
    expect(release(['--minutes', '60', 'soak'])).to.include({ status: 3, calls: '' })
  })

  it('fails a step at its first failed command, and gives its files no checksums', () => {
    const { status, stdout } = release(['packages', 'fixture', 'checksums'], '-s package')
    expect(status).to.equal(1)
    expect(stdout).to.match(/packages: failed.*\nfixture: passed.*\nchecksums: failed.*\nfull-20: not run/)
  })

  it('refuses a mistake before it runs anything', () => {
    const expectRefused = (args: readonly string[], message: string): void => {
      const ended = release(args)
      expect(ended).to.include({ status: 2, calls: '' })
      expect(ended.stderr).to.include(message)
    }
    expectRefused(['publish'], 'unknown argument')
    expectRefused(['--minutes', '0'], '--minutes needs')
    expectRefused(['--node22', at('node 20')], '--node22 needs')
    put(at('repo/CHANGELOG.md'), '## Unreleased\n')
    expectRefused([], 'not committed')
    commit()
    expectRefused([], 'no section for 1.2.3')
  })
})
