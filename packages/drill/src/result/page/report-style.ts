/** A constant, because a style sheet must not contain text from a result. Colour never says anything that words or shapes do not. */
export const REPORT_STYLE = `
:root{--ink:#1b2429;--soft:#56636b;--line:#d5dbde;--wash:#f1f4f5;--mid:#c3ced4;--deep:#35566b;--good:#1c6b45;--bad:#a82a1e;--warn:#80590a}
*{box-sizing:border-box;-webkit-print-color-adjust:exact;print-color-adjust:exact}
html{font-size:15px;-webkit-text-size-adjust:100%}
body{margin:0;background:#eceff0;color:var(--ink);font:1rem/1.5 system-ui,-apple-system,"Segoe UI",Roboto,Helvetica,Arial,sans-serif;overflow-wrap:anywhere}
main{max-width:900px;margin:32px auto;padding:56px 64px;background:#fff;border:1px solid var(--line)}
.over{display:flex;flex-wrap:wrap;justify-content:space-between;gap:0 2em;margin:0 0 1.6rem;font-size:.85rem;color:var(--soft)}
h1{margin:0 0 .3rem;font-size:1.9rem;line-height:1.15;letter-spacing:-.015em}h1 span{display:inline-block;font-weight:400;color:var(--soft)}
h2{margin:2.3rem 0 .5rem;font-size:1.15rem;break-after:avoid}
p{margin:0 0 .6rem}.note,small{font-size:.85rem;color:var(--soft)}small{display:block}h2+p{break-after:avoid}
.passed{--tone:var(--good)}.failed{--tone:var(--bad)}.void,.stopped{--tone:var(--warn)}
.verdict{display:flex;gap:.5rem 1.5rem;align-items:center;margin:1.3rem 0 0;padding:1rem 1.3rem;background:var(--wash);border-left:5px solid var(--tone)}
.verdict b{font-size:1.6rem;letter-spacing:-.01em;color:var(--tone);white-space:nowrap}.verdict p{margin:0;font-size:1.08rem;line-height:1.4}
.mark{color:var(--tone);font-weight:650;white-space:nowrap}
.wide{overflow-x:auto}
table{width:100%;border-collapse:collapse;margin:0 0 .6rem;font-size:.92rem;font-variant-numeric:tabular-nums}
th,td{padding:.36rem .7rem;text-align:right;vertical-align:baseline;border-bottom:1px solid var(--line);white-space:nowrap}
th{font-size:.8rem;font-weight:600;color:var(--soft);border-bottom-color:var(--ink)}tr{break-inside:avoid}
.words{text-align:left;white-space:normal;overflow-wrap:break-word}td.words small,td code{overflow-wrap:anywhere}
tr>:first-child{padding-left:0}tr>:last-child{padding-right:0}
code{font:.88em ui-monospace,SFMono-Regular,Menlo,Consolas,monospace}
svg{display:block;width:100%;min-width:640px;margin:.4rem 0 .6rem;font-size:11px}
svg text{fill:var(--ink)}svg .soft{fill:var(--soft)}svg .head{font-weight:650}svg .on-deep{fill:#fff}
svg .grid{stroke:var(--line);stroke-width:.6}svg .full{fill:none;stroke:var(--line)}svg .outage{fill:#fbf0d9}svg .rule{stroke:var(--ink);fill:none}
svg .light{fill:#e4eaed;stroke:#fff}svg .mid{fill:var(--mid);stroke:#fff}svg .deep{fill:var(--deep);stroke:#fff}
svg .empty{fill:#fff;stroke:var(--soft);stroke-width:.6;stroke-dasharray:2 2}svg .fault{fill:url(#hatch);stroke:var(--bad)}svg .hatch{stroke:var(--bad);opacity:.4}
svg .halo{paint-order:stroke;stroke:#fff;stroke-width:4px;stroke-linejoin:round}svg .share{fill:var(--mid);stroke:var(--deep);stroke-linejoin:round}
.bar{display:block;width:15rem;height:.7rem;background:var(--wash)}.bar i{display:block;height:100%;min-width:2px;background:var(--deep)}
dl{display:grid;grid-template-columns:8.5rem 1fr;gap:.25rem 1rem;margin:0 0 .6rem;font-size:.92rem}dt{color:var(--soft)}dd{margin:0}
ul{margin:0 0 .6rem;padding-left:1.2em;font-size:.92rem}
.unbroken{white-space:nowrap}.indented{padding-left:1em}
.half{min-width:9rem;max-width:19rem}.whole{break-inside:avoid}
.sign{display:grid;grid-template-columns:3fr 2fr 4fr;gap:0 1.5rem}
.sign span{margin-top:3rem;padding-top:.2rem;border-top:1px solid var(--ink);font-size:.8rem;color:var(--soft)}
@media screen and (max-width:720px){main{margin:0;padding:24px 16px;border:0}.verdict{flex-direction:column;align-items:flex-start}
th,td{padding:.36rem .4rem;white-space:normal;overflow-wrap:normal}table{font-size:.85rem}.bar{width:4rem}dl{grid-template-columns:6rem 1fr}}
@page{margin:16mm 17mm 18mm;@bottom-right{content:"Page " counter(page) " of " counter(pages);font:8pt system-ui,sans-serif;color:#56636b}}
@media print{html{font-size:9.5pt}body{background:#fff}main{max-width:none;margin:0;padding:0;border:0}.wide{overflow:visible}svg{min-width:0}h2{margin-top:1.7rem}}
`
