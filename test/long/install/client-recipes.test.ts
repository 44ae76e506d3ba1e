/**
 * Runs the recipes of docs/operating/clients.md against a default `holdfast server`, with the directory of an application's
 * key. The server has a public name, which a mount namespace with its own /etc/hosts resolves.
 */

import { execFileSync } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import type { ClusterFile } from '../../../src/main/local/cluster-file.ts'
import { ageingNeeds, namespaceFlags } from '../../ageing/namespace.ts'
import { aBrowser, type BrowserPage, checkPage, openBrowser } from '../../support/browser.ts'
import { filled, Guide } from '../../support/guides/guide.ts'
import { boto3 } from '../../support/peers/migration.ts'
import { freePort, runCli, type Running, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { familyOf, signalIfAlive, testMachines } from '../../support/server/machines.ts'

const python = process.env['TEST_BOTO3_PYTHON'] ?? 'python3'
const sdks = process.env['TEST_SDKS'] ?? '/nonexistent'
const hasSdk = (path: string): Record<string, boolean> => ({ [`$TEST_SDKS/${path}`]: existsSync(join(sdks, path)) })
const name = 's3.holdfast.test'
const node = [process.execPath, '--input-type=module', '-e']

requires(ageingNeeds()).describe('the recipes for S3 clients', function (this: Mocha.Suite) {
  this.timeout(600_000)
  const machine = testMachines()
  /** Large enough for a multipart upload by boto3 and the AWS CLI. */
  const photo = randomBytes(9_000_000)
  const read = (path: string): Buffer => readFileSync(machine.path(path))

  before(async () => {
    const one = machine('one')
    await one.start(['--init', '--single'])
    await one.ok(`address set --name ${name}`)
    await one.ok(`user add app --bucket photos --save ${machine.path('saved')}`)
    // The directory works wherever it is copied.
    cpSync(machine.path('saved'), machine.path('my app'), { recursive: true })
    writeFileSync(machine.path('hosts'), `127.0.0.1 localhost\n${one.host} ${name} photos.${name}\n`)
    mkdirSync(machine.path('photos'))
    writeFileSync(machine.path('photos/cat.jpg'), photo)
    symlinkSync(resolve('node_modules'), machine.path('node_modules'))
  })

  function start(command: readonly string[], variables: Record<string, string> = {}): Running {
    const home = machine.path('.')
    const own = { HOME: home, XDG_CONFIG_HOME: home, XDG_CACHE_HOME: home, PATH: process.env['PATH'] ?? '' }
    const offline = { AWS_EC2_METADATA_DISABLED: 'true', MC_UPDATE: 'off' }
    const settings = Object.entries({ ...own, ...offline, ...variables }).map(([key, value]) => `${key}=${value}`)
    const prepare = 'mount --bind hosts /etc/hosts && . "my app/env" && exec "$@"'
    const inside = ['env', '-i', ...settings, 'bash', '-c', prepare, 'bash', ...command]
    return spawnProgram('unshare', [...namespaceFlags, ...inside], { cwd: home })
  }

  async function run(command: readonly string[], variables?: Record<string, string>): Promise<string> {
    const { code, stdout, stderr } = await start(command, variables).ended
    expect(code, stdout + stderr).to.equal(0)
    return stdout
  }

  function recipeOf(section: string): string {
    const guide = new Guide(`clients/${section}`)
    const { code } = guide.next('')
    guide.end()
    return code
  }

  const follow = (section: string, program = ['sh', '-ec']): Promise<string> => run([...program, recipeOf(section)])

  async function expectStored(key: string, content: Buffer = photo): Promise<void> {
    const got = await runCli(['get', `photos/${key}`, machine.path('got'), '--dir', machine('one').dir])
    expect(got.code, got.stderr).to.equal(0)
    expect(read('got').equals(content)).to.equal(true)
  }

  async function expectInConsole(page: BrowserPage, command: string): Promise<void> {
    const one = machine('one')
    const key = await one.withStore(({ access }) => access.users.add('viewer', { policies: ['admin'] }))
    await page.goto((JSON.parse(readFileSync(join(one.dir, 'cluster.json'), 'utf8')) as ClusterFile).console!)
    await page.getByLabel('Access key', { exact: true }).fill(key.accessKeyId)
    await page.getByLabel('Secret key', { exact: true }).fill(key.secretAccessKey)
    await page.getByRole('button', { name: 'Log in', exact: true }).click()
    try {
      await page.getByText(command).waitFor()
    } catch (error) {
      throw new Error(`the console shows: ${await page.locator('body').textContent()}`, { cause: error })
    }
    await checkPage(page, 'Refused requests')
  }

  it('Node.js', async () => {
    expect(await follow('nodejs', node)).to.equal('node/cat.jpg\n')
    await expectStored('node/cat.jpg')
  })

  requires(boto3, 'curl').it('boto3', async () => {
    const link = (await follow('boto3', [python, '-c'])).trim()
    await run(['curl', '-fsS', '-o', 'shared', link])
    for (const path of ['cat.jpg', 'shared']) expect(read(path).equals(photo), path).to.equal(true)
  })

  requires('go', hasSdk('go/go.sum')).it('Go', async () => {
    cpSync(join(sdks, 'go'), machine.path('go'), { recursive: true })
    writeFileSync(machine.path('go/main.go'), recipeOf('go'))
    const env = { ...process.env, GOPROXY: 'off', GOTOOLCHAIN: 'local' }
    execFileSync('go', ['build', '-o', '../upload', '.'], { cwd: machine.path('go'), env })
    await run(['./upload'])
    await expectStored('go/cat.jpg')
  })

  requires('java', 'keytool', hasSdk('java')).it('Java', async () => {
    writeFileSync(machine.path('Upload.java'), recipeOf('java'))
    await run(['java', '-cp', join(sdks, 'java/*'), 'Upload.java'])
    await expectStored('java/cat.jpg')
    const listed = await run(['keytool', '-list', '-keystore', 'my app/truststore.jks', '-storepass', 'changeit'])
    expect(listed.match(/trustedCertEntry/g)?.length, "the cluster's CA and the public ones").to.be.above(50)
  })

  requires('ruby').it('Ruby', async () => {
    await follow('ruby', ['ruby', '-e'])
    await expectStored('ruby/cat.jpg')
  })

  requires('php', hasSdk('php/vendor')).it('PHP', async () => {
    symlinkSync(join(sdks, 'php/vendor'), machine.path('vendor'))
    writeFileSync(machine.path('upload.php'), recipeOf('php'))
    await run(['php', 'upload.php'])
    await expectStored('php/cat.jpg')
  })

  requires(aBrowser).it('a browser, which doctor and the console explain until its origin is allowed', async () => {
    const [one, guide, port] = [machine('one'), new Guide('clients/browser-uploads'), await freePort()]
    const origin = `http://127.0.0.1:${port}`
    const allow = filled(guide.next('--allow'), { 'https://app.example.com': origin }).code.trim()
    const url = (await run([...node, guide.next('getSignedUrl').code])).trim()
    const script = `(${guide.next('fetch').code})(${JSON.stringify(url)}, new Blob(['a cat'], { type: 'image/jpeg' }))`
    guide.end()
    const site = createServer((_request, response) => response.end('<!doctype html>')).listen(port, '127.0.0.1')
    const { browser, page } = await openBrowser([`--host-resolver-rules=MAP *.${name} ${one.host}`])
    try {
      await page.goto(origin)
      expect(await page.evaluate(script).catch(String)).to.include('Failed to fetch')
      await until('doctor names the command', async () => (await one.ok('doctor')).includes(allow))
      await expectInConsole(page, allow)
      await page.goto(origin)
      await one.ok(allow.replace('holdfast ', ''))
      const etag = await until('the gateway has the rule', () => page.evaluate(script))
      expect(etag).to.equal(`"${createHash('md5').update('a cat').digest('hex')}"`)
      await expectStored('browser/cat.jpg', Buffer.from('a cat'))
    } finally {
      site.close()
      await browser.close()
    }
  })

  const isRoot = { root: process.geteuid?.() === 0 }
  const libcurl = `$c = curl_init(getenv('AWS_ENDPOINT_URL') . '/readyz'); curl_setopt($c, CURLOPT_RETURNTRANSFER, true);
    curl_exec($c); echo 'libcurl ', curl_errno($c), "\\n";`

  /** Runs a root shell with a strict umask. Its changes to /etc and /usr/local stay in its namespace. */
  async function onClient(script: string): Promise<string> {
    const prepare = `mkdir -p layers; mount -t tmpfs tmpfs layers
      for dir in /etc /usr/local/share; do
        mkdir -p layers/upper$dir layers/work$dir
        mount -t overlay overlay -o lowerdir=$dir,upperdir=$PWD/layers/upper$dir,workdir=$PWD/layers/work$dir $dir
      done
      cat hosts > /etc/hosts; mount -t tmpfs tmpfs /mnt; cp -r saved /mnt/app; cd /mnt; umask 077
      sudo() { (umask 022; "$@"); }
      service() { setpriv --reuid 65534 --regid 65534 --clear-groups "$@"; }`
    const shell = ['env', '-i', 'PATH=/usr/sbin:/usr/bin', `LIBCURL=${libcurl}`, 'bash', '-ec', `${prepare}\n${script}`]
    const { code, stdout, stderr } = await spawnProgram('unshare', ['--mount', ...shell], { cwd: machine.path('.') })
      .ended
    expect(code, stdout + stderr).to.equal(0)
    return stdout
  }

  requires(isRoot, 'setpriv', 'curl', 'php').it("a service's user reads the CA, but not the secret", async () => {
    const use = `service curl -fsS -o /dev/null -w 'curl %{http_code}\\n' "$AWS_ENDPOINT_URL/readyz"; service php -r "$LIBCURL"`
    const ways = {
      shell: '. app/env',
      // systemd reads quoted values as a shell does.
      systemd: `${recipeOf('services-and-containers')}\nset -a; . /etc/holdfast-clients/app/systemd.env`,
      docker: `mkdir -m 755 /etc/holdfast-clients; cp -a app /etc/holdfast-clients
        while IFS= read -r line; do [[ $line = '#'* ]] || export "$line"; done < app/docker.env`,
    }
    for (const [way, setUp] of Object.entries(ways)) {
      const leaks = 'service grep -rls -e "$AWS_SECRET_ACCESS_KEY" /mnt /etc/holdfast-clients || true'
      expect(await onClient(`${setUp}\n${use}\n${leaks}`), way).to.equal('curl 200\nlibcurl 0\n')
    }
  })

  requires(isRoot, 'setpriv', 'php').it('libcurl, in a program that passes on no variable', async () => {
    const use = 'service php -n -d extension=curl -r "$LIBCURL"'
    const output = await onClient(`. app/env; ${use}\n(${recipeOf('libcurl')}) > /dev/null\n${use}`)
    expect(output).to.equal('libcurl 60\nlibcurl 0\n')
  })

  requires('aws').it('aws', async () => {
    expect(await follow('aws-cli')).to.include('9000000 cat.jpg')
    await expectStored('2026/cat.jpg')
  })

  for (const client of ['rclone', 'mc', 's5cmd']) {
    requires(client).it(client, async () => {
      await follow(client)
      await expectStored(`${client}/cat.jpg`)
    })
  }

  requires('restic', 'openssl').it('restic', async () => {
    await follow('restic')
    expect(read('restored/photos/cat.jpg').equals(photo)).to.equal(true)
  })

  requires('docker-registry').it('the Docker registry', async () => {
    const address = `127.0.0.1:${await freePort()}`
    const registry = start(['sh', '-ec', recipeOf('docker-registry').replace('127.0.0.1:5000', address)])
    try {
      const blobs = `http://${address}/v2/app/blobs`
      const begun = await until('the registry answers', () => fetch(`${blobs}/uploads/`, { method: 'POST' }))
      const digest = `sha256:${createHash('sha256').update(photo).digest('hex')}`
      const stored = await fetch(`${begun.headers.get('location')}&digest=${digest}`, { method: 'PUT', body: photo })
      expect(stored.status, registry.output()).to.equal(201)
      expect(photo.equals(Buffer.from(await (await fetch(`${blobs}/${digest}`)).arrayBuffer()))).to.equal(true)
    } finally {
      for (const pid of familyOf(registry.pid).reverse()) signalIfAlive(pid, 'SIGKILL')
      await registry.ended
    }
  })

  it('refuses none of their requests, except those of the browser', async () => {
    const refusals = await machine('one').withStore(({ usage }) => usage.refusals())
    expect(refusals.filter(({ code }) => code !== 'Cors')).to.eql([])
  })
})
