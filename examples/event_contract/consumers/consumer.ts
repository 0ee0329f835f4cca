// What became of loans, read by types that are made of the contract:
//
//   cargo run -p event-contract
//   npm install json-schema-to-typescript typescript @types/node
//   npx json2ts target/event-contract/library.loan.updated.json loan_updated.ts
//   npx tsc --strict --types node consumer.ts && node consumer.js target/event-contract/events.jsonl

import { readFileSync } from "fs";
import type { LoanUpdated } from "./loan_updated";

function tell(change: LoanUpdated): string {
  return `${change.after.book}: ${change.before.status}, then ${change.after.status} (${change.after.note ?? "nothing to note"})`;
}

// `JSON.parse` alone rounds integers above 2^53, so that different keys become equal.
const exact = (_: string, value: unknown, context?: { source: string }) =>
  Number.isInteger(value) && !Number.isSafeInteger(value) ? context!.source : value;

for (const line of readFileSync(process.argv[2], "utf8").trim().split("\n")) {
  const { topic, payload } = JSON.parse(line, exact);
  if (topic === "library.loan.updated") {
    console.log(tell(payload));
  }
}
