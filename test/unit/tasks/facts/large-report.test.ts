import { copyFile } from 'node:fs/promises'
import test from 'ava'
import { reportText } from '../../../../src/cli/results/report-tables.ts'
import { systemClock } from '../../../../src/core/time/clock.ts'
import { RunDirectorySource } from '../../../../src/dashboard/sources/run-directory-source.ts'
import { RunView } from '../../../../src/dashboard/view/run-view.ts'
import { readRunSpecification, runPaths } from '../../../../src/run/checkpoint/run-directory.ts'
import { readEvents } from '../../../../src/run/records/read-events.ts'
import { runId } from '../../../../src/run/specification/run-id.ts'
import { partnersText } from '../../../../src/tasks/facts/report-text.ts'
import { readProtection } from '../../../../src/tasks/facts/site-protection.ts'
import { statementOf, statementText } from '../../../../src/tasks/facts/statement.ts'
import { reportPage } from '../../../../src/tasks/report/report-page.ts'
import { largeReport, siteId, writeSiteDirectory } from '../../../support/large-swarm.ts'
import { swarmDirectory } from '../../../support/swarm-events.ts'

test('the report of 1,024 sites is short, and its page has two charts and every row', t => {
  const report = largeReport(1024)
  const text = reportText(report, siteId(500))
  t.regex(
    text,
    /\nloss after +1024 .*\nsite-500 +\d+ +0\.10% .*this site.*other sites' at site-7\..*got worse at site-49, .* and 12 more/s,
  )
  t.true(text.split('\n').length < 32)
  const page = reportPage(report, undefined)
  t.is(page.match(/<figure/g)?.length, 2)
  t.is(new Set(page.match(/site-\d+/g)).size, 1024)
})

test("one of 1,024 sites' records are read whole, and say whose pairs they hold", async t => {
  const directory = await swarmDirectory(t, new Map())
  await writeSiteDirectory(directory, largeReport(1024))
  const events = await Array.fromAsync(readEvents(runPaths(directory).events))
  t.is(events.find(event => event.type === 'result')?.sharedWith.length, 1023)

  const source = new RunDirectorySource({ clock: systemClock }, { path: directory })
  t.teardown(() => source.stop())
  await source.start(new AbortController().signal)
  const view = new RunView({ clock: systemClock, source }, { version: 'test' })
  t.like(view.info(), { sources: [{ damaged: 0 }], resultDistribution: { rows: [['loss before', '1024']] } })
  t.regex(view.state().overview!.caveats.join(), /Only the pairs, exchanges and bytes of site-0/)
})

test('the statement counts members that the audit log had no room for, and lists the partners', async t => {
  const directory = await swarmDirectory(t, new Map())
  const paths = runPaths(directory)
  await copyFile(new URL('../../../fixtures/stored/274e7199/weekly-a/run.yaml', import.meta.url), paths.specification)
  const [report, run] = [largeReport(256), (await readRunSpecification(paths))!]
  await writeSiteDirectory(directory, report, runId(run))
  const site = (await readProtection(directory, run, report))!
  t.regex(partnersText(report, site)!, /^site-0 exchanged with 9 of the 255 other sites/)
  t.regex(statementText(statementOf(site, { isInternal: true })), /1 exchange\.\s+246 more/)
})

test('a page opens with its result, and shows commands as code without the path of the program', t => {
  const page = reportPage(largeReport(3), undefined, { times: { ended: 0, ms: 1000, stepMs: 1, site: 'site-0' } })
  t.regex(page, /<\/h1>\n<p><strong>From the starting model to the final one: accuracy/)
  t.regex(page, /<\/table>.*To find out: <code>murmur train<\/code>/s)
})
