/**
 * Preloaded into a server and its children. The file that TASK_FAULTS names maps a task to `error` or `assertion`, and
 * that task's passes then fail.
 */

import { readFileSync } from 'node:fs'
import { assert } from '../../../src/base/assert.ts'
import type { Task } from '../../../src/ports/tasks.ts'
import { TaskRegistry } from '../../../src/telemetry/task-registry.ts'

const register = Reflect.get(TaskRegistry.prototype, 'register')
const patched = new WeakSet<Task>()

TaskRegistry.prototype.register = function (name, options) {
  const task = register.call(this, name, options)
  if (patched.has(task)) return task
  patched.add(task)
  const run = task.run.bind(task)
  task.run = (pass) =>
    run(() => {
      const faults = JSON.parse(readFileSync(process.env['TASK_FAULTS']!, 'utf8') || '{}') as Record<string, string>
      assert(faults[name] !== 'assertion', 'injected fault')
      if (faults[name] === 'error') throw new Error('injected fault')
      return pass()
    })
  return task
}
