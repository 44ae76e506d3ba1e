/**
 * tools/build-package.sh in an overlay of TEST_DEBIAN_ROOT, as a user with sudo. It shares the host's network, because it
 * downloads from Debian and from the npm registry. The tests run in order.
 */

import { execFile, execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { hasNamespaces } from '../../support/endpoint/network.ts'
import type { Outcome } from '../../support/package/debian.ts'
import { withServer } from '../../support/package/temporary-server.ts'
import { portForUp } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const debianRoot = process.env['TEST_DEBIAN_ROOT'] ?? '/nonexistent'
const needs = { namespaces: hasNamespaces(), TEST_DEBIAN_ROOT: existsSync(`${debianRoot}/usr/bin/sudo`) }
const refusal = /^Holdfast needs Node\.js 26 or newer, and this is 18\./

/** The mounts and the processes end with each script. */
const enter = `
  mount -t overlay -o "lowerdir=$0,upperdir=upper,workdir=work" overlay root
  mount -t proc proc root/proc; mount --rbind /dev root/dev; mount --rbind /sys root/sys
  chroot root runuser -l "$1" -c "set -e; $2"`

requires(needs).describe('the build on a bare Debian 12', function (this: Mocha.Suite) {
  this.bail(true)
  let folder = ''
  let install = ''

  function attempt(script: string, user = 'builder'): Promise<Outcome> {
    const args = ['--mount', '--pid', '--kill-child', 'sh', '-ec', enter, debianRoot, user, script]
    const options = { cwd: folder, env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' }, maxBuffer: 2 ** 24 }
    return new Promise((done) => {
      execFile('unshare', args, options, (error, stdout, stderr) =>
        done({ code: error === null ? 0 : Number(error.code) || 1, stdout, output: stdout + stderr }),
      ).stdin?.end()
    })
  }

  async function run(script: string, user?: string): Promise<Outcome> {
    const outcome = await attempt(script, user)
    expect(outcome.code, outcome.output.slice(-4000)).to.equal(0)
    return outcome
  }

  async function expectRefused(script: string): Promise<void> {
    const { code, output } = await attempt(`cd holdfast; ${script}`)
    expect(output, script).to.match(new RegExp(`${refusal.source}.*\n$`))
    expect(code, script).to.equal(1)
  }

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), 'holdfast-bare-'))
    // The host's name servers, CAs and registry lead to the same sources.
    const prepare = `
      mkdir -m 755 "$0/work" "$0/root" "$0/upper" "$0/upper/etc" "$0/upper/host"
      cat /etc/resolv.conf >"$0/upper/etc/resolv.conf"; cat /etc/hosts >"$0/upper/etc/hosts"
      cat /etc/ssl/certs/ca-certificates.crt >"$0/upper/host/ca.crt"
      printf 'registry=%s\\ncafile=/host/ca.crt\\n' "$(npm config get registry)" >"$0/upper/host/npmrc"
      git ls-files -z --cached --others --exclude-standard | tar -cf "$0/upper/host/source.tar" --null --ignore-failed-read -T -`
    execFileSync('sh', ['-ec', prepare, folder])
    const setUp = `
      useradd --create-home builder; dpkg --remove libatomic1; rm -f /var/lib/apt/lists/*_*
      echo 'builder ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/builder
      echo force-unsafe-io >/etc/dpkg/dpkg.cfg.d/tests`
    await run(setUp, 'root')
    await run('cp /host/npmrc .npmrc; mkdir holdfast; tar -xf /host/source.tar -C holdfast')
  })
  after(() => rmSync(folder, { recursive: true, force: true }))

  it('says what is missing when it cannot go on', async () => {
    await run('for program in node npm git python3 gcc; do test -z "$(command -v $program)"; done')
    const cross = await attempt(
      'holdfast/tools/build-package.sh --arch $(arch | grep -q x86 && echo arm64 || echo amd64)',
    )
    expect(cross.output).to.include('sudo apt install qemu-user-binfmt')
    await run('mv /etc/sudoers.d/builder /root', 'root')
    const withoutSudo = await attempt('holdfast/tools/build-package.sh')
    await run('mv /root/builder /etc/sudoers.d', 'root')
    expect(withoutSudo.output).to.match(/npm is missing, and apt did not install it. Run .*\n.*stopped at the step/)
    expect([cross.code, withoutSudo.code]).to.deep.equal([1, 1])
  })

  it('takes one command, which prints its steps and ends with the install command', async () => {
    const { stdout, output } = await run('holdfast/tools/build-package.sh --compression none --out "my packages"')
    expect(output.match(/^\[\d\/5\]/gm)).to.deep.equal([1, 2, 3, 4, 5].map((step) => `[${step}/5]`))
    expect(stdout).to.match(/^\/home\/builder\/my packages\/\S+\.deb\n.*\.tar\n$/)
    install = output.trimEnd().split('\n').at(-1)!.trim()
    expect(install).to.equal(`sudo apt install '${stdout.split('\n')[0]}'`)
  })

  it("names the version that is needed at each entry point under Debian's Node.js", async () => {
    for (const script of ['start', 'test', 'package', 'demo']) await expectRefused(`npm run -s ${script}`)
    for (const command of ['status', 'server', 'storage']) await expectRefused(`bin/holdfast ${command}`)
    await expectRefused('node dist/src/main/cli.js status')
    await expectRefused(`node --input-type=module -e "import { connect } from 'holdfast'"`)
    const { code, output } = await attempt('cd holdfast; npm ci --no-audit')
    expect(output).to.match(new RegExp(refusal.source, 'm'))
    expect(code).to.equal(1)
  })

  it('gives a package that installs, stores an object, and shows the role of each process', async () => {
    await run(`${install} -y --no-install-recommends`)
    const script =
      'holdfast mb photos >&2; echo kept | holdfast put - photos/a >&2; holdfast cat photos/a; ps -e -o comm='
    const { stdout } = await run(withServer(`--init --gateway-workers 2 --port ${portForUp()}`, script))
    const roles = ['server', 'meta', 'storage', 's3', 's3-worker'].map((role) => `hf-${role}`)
    expect(stdout.split('\n')).to.include.members(['kept', ...roles])
    expect(stdout).not.to.match(/MainThread|^node/m)
  })
})
