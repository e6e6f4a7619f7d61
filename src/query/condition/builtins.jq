# The functions that jaq lacks, or in which it differs from jq 1.8. A definition hides the earlier one of its name.

def IN(values): . as $own | any(values; . == $own);
def IN(items; values): any(items == values; .);
def trimstr($text): ltrimstr($text) | rtrimstr($text);

def _join($separator): join($separator);
def join($separator):
  map(if . == null then "" elif . >= [] then error("cannot join \(.)") end) | _join($separator);

def _contains($part): contains($part);
def contains($part):
  if type == ($part | type) then _contains($part) else error("cannot check whether \(tojson) contains \($part | tojson)") end;
def inside($whole): . as $part | $whole | contains($part);

def _has($at): has($at);
def has($at): if isobject and ($at | isstring | not) then error("cannot check whether an object has \($at)") else _has($at) end;
def in(container): . as $at | container | has($at);

def _indices($part): indices($part);
def indices($part): if . != null then _indices($part) end;
def index($part): indices($part)[0];
def rindex($part): indices($part)[-1];

def _flatten: flatten;
def flatten: [.[]] | _flatten;
def from_entries: map({(.key // .name // .Key // .Name | tostring): (if has("value") then .value else .Value end)}) | add + {};

def test($pattern; $flags): _test($pattern; $flags);
def test($pattern): _test($pattern; "");
def tonumber: _tonumber;

# jaq overflows at a time in microseconds.
def _seconds: if isnumber and abs > 1e12 then error("cannot take \(.) as seconds") end;
def _gmtime: gmtime;
def _localtime: localtime;
def _strftime($format): strftime($format);
def _strflocaltime($format): strflocaltime($format);
def gmtime: _seconds | _gmtime;
def localtime: _seconds | _localtime;
def strftime($format): _seconds | _strftime($format);
def strflocaltime($format): _seconds | _strflocaltime($format);
def todate: floor | todateiso8601;

# `rewriting.rs` puts the following functions in the place of operators.
def _index(container; $at): container | .[_position($at)];
def first: _index(.; 0);
def last: _index(.; -1);
def _slice(container; $from; $to): container | if . != null then .[$from // 0 | floor:$to // length | ceil] end;
def _try_index(container; $at): container | try _index(.; $at);
def _try_slice(container; $from; $to): container | try _slice(.; $from; $to);

def _divide($left; $right): if $right == 0 then error("cannot divide \($left) by zero") else $left / $right end;
def _integer: if . < 0 then ceil else floor end;
def _remainder($left; $right): ($left | _integer) % ($right | _integer);

# A number in a record must not decide how much memory the process takes.
def _at_most($limit; $unit): if . > $limit then error("the result would have more than \($limit) \($unit)") end;
def _repeat($count):
  (utf8bytelength * $count | _at_most(1000000; "bytes")) as $_
  | if $count < 0 then null elif $count < 1 then "" else . * ($count | floor) end;
def _multiply($left; $right):
  if ($left | isstring) and ($right | isnumber) then $left | _repeat($right)
  elif ($right | isstring) and ($left | isnumber) then $right | _repeat($left)
  else $left * $right end;

def _range($from; $to; $step): range($from; $to; $step);
def range($from; $to; $step):
  if [$from, $to, $step] | all(isnumber) then select($step != 0) else error("a range needs numbers") end
  | foreach _range($from; $to; $step) as $number (0; . + 1 | _at_most(1000000; "numbers"); $number);
def range($from; $to): range($from; $to; 1);
def range($to): range(0; $to; 1);

def _multiply_at(place; $right): place |= _multiply(.; $right);
def _divide_at(place; $right): place |= _divide(.; $right);
def _remainder_at(place; $right): place |= _remainder(.; $right);
