//! The style sheet for explanations. Its color variables are defined in [`crate::page::draw::STYLE`].

pub(crate) const STYLE: &str = "\
.explanation{max-width:1120px}\
.narrow{display:none}\
@media screen and (max-width:760px){.wide{display:none}.narrow{display:block}}\
.op{outline:none;cursor:default}\
.explanation rect{rx:5px;stroke-width:1.5}.explanation polyline{stroke-linejoin:round}\
.op:hover>[class^=s-],.op:focus>[class^=s-],.txn:focus>[class^=s-]{stroke-width:3}\
.detail{display:none}\
.op:hover .detail,.op:focus .detail{display:block}\
.op:hover~.hint,.op:focus~.hint{display:none}\
svg:has(.op:hover) .op:focus:not(:hover) .detail{display:none}\
.txn{outline:none}\
table.order{width:auto;max-width:100%;margin:6px 0}\
table.order th,table.order td{white-space:normal}\
table.order tr.wrong td{color:var(--red);font-weight:650}\
ul.evidence{color:var(--ink);font-size:13.5px;max-width:95ch}\
.unconfirmed{color:var(--red)}\
.violation{margin-bottom:28px}";
