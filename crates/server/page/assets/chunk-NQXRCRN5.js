import{n as s}from"./chunk-DH4DKJWI.js";function g(n,t,r={}){let o=Object.entries(r).flatMap(([e,i])=>i?[i].flat().flatMap(c=>d(`--${e}`,c)):[]),a=t.some(e=>String(e).startsWith("-"));return s("room","queue",n,a?[...o,"--",...t]:[...t,...o])}function d(n,t){return t===!0?[n]:/^-./s.test(String(t))?[`${n}=${t}`]:[n,String(t)]}function f(n,t){let r=`await room.queue(${JSON.stringify(t)}).send`;return{Shell:g("send",[n,t],{json:'{"order": 1}'}),TypeScript:`const room = await client.room("${n}");
${r}({ order: 1 });`,Python:`room = await client.room("${n}")
${r}({"order": 1})`}}function l(n,t){let r=`await room.queue(${JSON.stringify(t)}).work`;return{Shell:`# Prints one item, and removes it from the queue.
${g("receive",[n,t],{ack:!0})}`,TypeScript:`${r}(async (job) => console.log(job.data));`,Python:`async def handle(job, tx):
    print(job.data)

${r}(handle)`}}export{g as a,f as b,l as c};
