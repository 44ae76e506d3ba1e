/** Finds timers that repeat in a file that records no task (docs/RULES.md, task rule 1). */

import { expect } from 'chai'
import { codeOnly, readSources } from '../../tools/tidy/source.ts'

/** Files and folders of `src`, by the reason why their loops are no tasks. */
const exempt: Readonly<Record<string, string>> = {
  'It runs in a command, a page or the simulator, whose user sees the result.': `cli/ drills/ sim/ web/ main/drill/ main/local/
    main/server/systemd/start-unit.ts server/disks/unopened.ts`,
  'It is a timer for other code.': `
    base/async/ drivers/system/clock.ts drivers/system/shared-timer.ts sdk/call/`,
  'It belongs to one call or connection, whose caller gets the error.': `
    console/sessions.ts console/watcher.ts drivers/front/ drivers/grpc/ drivers/http/ drivers/net/
    gateway/grpc/call-stream.ts gateway/nbd/server.ts meta/access/guard.ts
    meta/control/nodes/registrations.ts meta/raft/members.ts replication/admin/ sdk/admin/ sdk/body/ sdk/changes.ts
    sdk/machines/ sdk/master-key/ sdk/meta/session.ts sdk/read/chunk-read.ts sdk/volumes/attach.ts
    sdk/volumes/engine/shortage.ts sdk/volumes/engine/writes.ts sdk/volumes/open-volume.ts sdk/volumes/outages.ts
    sdk/volumes/sessions/silence.ts sdk/volumes/snapshots/removal.ts main/nbd/devices/
    sdk/wan/ sdk/write/ storage/combine/ storage/copy/ storage/engine/space/write-budget.ts
    storage/heartbeat/orders.ts storage/rpc/
    sdk/endpoint/ sdk/fsck/ sdk/rewind/ sdk/rescue/ sdk/releases/ meta/control/disks/node-disks.ts meta/control/members/first-attach.ts
    replication/archive/admin/ replication/takeover/ sdk/refill/ drivers/tls/dialer.ts drivers/in-process/`,
  'It is a step of a task that another file records.': `
    replication/flow/ replication/jobs/lease.ts replication/migration/ replication/offsite/ replication/s3/
    replication/webhook/ server/journal/writer.ts storage/engine/space/hole-puncher.ts
    main/supervisor/node-process.ts server/backups/pace.ts archive/job/ archive/run/ meta/control/undo/record-limit.ts
    archive/rehearse/ archive/store/verify-next.ts main/archiver/rehearsal/`,
  'It ends with a start, a stop or a restore, which reports its own result.': `
    main/node/storage-node.ts main/process/exit.ts main/server/apply-file.ts main/server/presets.ts main/server/checks/ main/server/setup/
    meta/meta.ts meta/peers/formation.ts server/enrollment/clock-skew.ts server/enrollment/join.ts
    server/restore/follow-restore.ts server/start/await-disk.ts server/start/machine.ts archive/restore/`,
  'Its failure shows as a process or a disk that is down.': `
    main/gateway/worker.ts main/gateway/workers.ts meta/peers/transport.ts meta/raft/ticker.ts
    meta/state/write-back-buffer.ts server/enrollment/member-search.ts storage/engine/health/monitored-io.ts
    storage/engine/health/watchdog.ts storage/engine/log/writer.ts storage/engine/recovery/reopening-disk.ts
    wire/leader-search.ts`,
  'It only releases idle resources.': `
    drivers/digests/hash-threads.ts drivers/fs/local-disks.ts drivers/system/activity.ts meta/state/list-images.ts`,
}

const timer = /(\.after|\bsleep|#sleep|#pause|#delay|\bsetTimeout|\bafter[A-Z]\w+)\(/
const recordsTask =
  /\btaskOf\(|new Worker\((this\.#)?context|ontext\.(run|task|attempt|after)\(|task\??\.(run|failed)\(/

/** The text from each match to the end of its indented block. */
function blocksOf(code: string, head: RegExp): { name: string; body: string }[] {
  return [...code.matchAll(head)].map(({ 0: text, 1: indent = '', 2: name = '', index }) => {
    const rest = code.slice(index + text.length)
    return { name, body: rest.slice(0, rest.search(new RegExp(`\\n {0,${indent.length}}[^\\s)]|$`))) }
  })
}

/** An interval, a loop that waits for a timer, or a function with a timer that leads back to that function. */
function repeats(code: string): boolean {
  if (/\bsetInterval\(|(?<!\.)\bevery\(/.test(code)) return true
  if (blocksOf(code, /^( *)(?:for|while|do) /gm).some(({ body }) => timer.test(body))) return true
  const functions = blocksOf(code, /^( *)(?:export |async |function |const )*(#?\w+)(?=\(.*\{$| = (?:async )?\(.*=>)/gm)
  const callees = (body: string): typeof functions =>
    functions.filter(({ name }) => new RegExp(`(this\\.|[ (])${name}[(),]`).test(body))
  return functions.some((start) => {
    const at = start.body.search(timer)
    const reached = new Set(at < 0 ? [] : callees(start.body.slice(at)))
    for (const one of reached) for (const next of callees(one.body)) reached.add(next)
    return reached.has(start)
  })
}

describe('background loops', () => {
  it('are recognized in each form', () => {
    expect(repeats('while (on) {\n  await sleep(clock, 5)\n}')).to.equal(true)
    expect(repeats('#arm() {\n  clock.after(5, () => this.#run())\n}\n#run() {\n  this.#arm()\n}')).to.equal(true)
    expect(repeats('const poll = () => {\n  setTimeout(poll, 5)\n}')).to.equal(true)
    expect(repeats('wait() {\n  clock.after(5, () => this.#end())\n}\n#end() {\n  done()\n}')).to.equal(false)
  })

  it('record a task, or have a reason not to (task rule 1)', async () => {
    const unrecorded = (await readSources('.', 'src')).flatMap(({ path, text }) => {
      const code = codeOnly(text, true)
      return !recordsTask.test(code) && repeats(code) ? path.replace(/^src\//, '') : []
    })
    const listed = Object.values(exempt).flatMap((paths) => paths.trim().split(/\s+/))
    const missing = unrecorded.filter((path) => !listed.some((start) => path.startsWith(start)))
    expect(missing, 'use taskOf of src/ports/tasks.ts, or give a reason above').to.eql([])
    expect(
      listed.filter((start) => !unrecorded.some((path) => path.startsWith(start))),
      'needless exemptions',
    ).to.eql([])
  })
})
